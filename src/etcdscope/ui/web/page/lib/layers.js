// The order in which events on a time axis are drawn: a note must not paint over a warning.

const LAYERS = ["info", "warning", "critical"];

export function worstLast(events) {
  const layer = (event) => (event.kind === "election" ? LAYERS.length : LAYERS.indexOf(event.severity));
  return [...events].sort((one, other) => layer(one) - layer(other));
}
