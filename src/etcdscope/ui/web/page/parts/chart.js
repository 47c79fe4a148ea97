// A chart with one line per member, a limit, gaps and a crosshair shared with the other charts.
import uPlot from "../vendor/uplot.js";
import { html, memo, names, useEffect, useRef, useState } from "../lib/dom.js";
import { everySecond, now } from "../lib/clock.js";
import { known, value, when } from "../lib/format.js";
import { Loader } from "../lib/loader.js";
import { palette } from "../lib/palette.js";
import { drawGaps, drawLimit, drawMoments, drawNames, drawThreshold, gaps, heights, patience, widthOfNames } from "../lib/plot.js";
import { go, here, link } from "../lib/route.js";
import { GivenSeries, Series } from "../lib/series.js";
import { zoom, zoomOut } from "../lib/span.js";
import { onTheme } from "../lib/theme.js";
import { ticks } from "../lib/ticks.js";
import { Mark } from "./sign.js";

const HEIGHT = 150;
export const LEFT = 58;
// Seconds between updates. All charts update in the same second, with a single request.
const FOLLOW_SECONDS = 5;
// Maximum values below the title, and in the tooltip.
const MOST_READ = 3;
const MOST_IN_TIP = 8;
// A click enlarges the chart, unless a second one follows within this time.
const DOUBLE_CLICK_MS = 350;
const POWERS_OF_TWO = Array.from({ length: 50 }, (_, power) => 2 ** power);
// The chart that a drag began in.
let dragged = null;

/** The address of this view with one chart enlarged. `range`: `{from, to}`, if not that of the view. */
export function chartLink(id, range) {
  const { parts, query } = here();
  return link(parts, { ...query, ...range, chart: id });
}

/** `live`: moves with the time. `member`: only its lines. `events`: times to mark. `cropped`: has a range of its own. */
export const Chart = memo(({ cluster, chart, from, to, at, live, seconds, member, events, cropped, large, height = HEIGHT }) => {
  const box = useRef(null);
  const readout = useRef(null);
  const tip = useRef(null);
  const plot = useRef(null);
  const [state, setState] = useState({ loaded: false, error: null, empty: false, say: "", rows: [] });
  const span = live ? `live ${seconds}` : `${from} ${to}`;
  const enlarged = useRef(null);
  enlarged.current = () => chartLink(chart.id, cropped && { from: Math.floor(from), to: Math.ceil(to) });
  const enlarge = large ? null : () => go(enlarged.current());

  useEffect(() => {
    plot.current = new Plot(box.current, readout.current, tip.current, { cluster, chart, height, member, events, enlarge, onChange: setState });
    return () => plot.current.destroy();
  }, [cluster, chart.id, member]);
  useEffect(() => {
    plot.current.show({ from, to, live, seconds });
  }, [cluster, chart.id, member, span]);
  useEffect(() => {
    plot.current.moment(at);
  }, [at]);

  return html`<figure class="chart" data-chart=${chart.id}>
    <figcaption>
      ${!large && html`<button type="button" class="chart-title" title="Enlarge" onClick=${enlarge}>${chart.title}<svg width="11" height="11" viewBox="0 0 12 12" aria-hidden="true"><path d="M7 1h4v4M11 1 7 5M5 11H1V7M1 11l4-4" /></svg></button>`}
      <span class="chart-read tnum" ref=${readout}></span>
    </figcaption>
    <div class=${names("chart-box", state.empty && "is-empty")} ref=${box} role="img" aria-label=${`${chart.title}: ${state.say || "no data"}`} style=${{ height: `${height}px` }}>
      ${!state.loaded && !state.error && html`<span class="bone chart-bone"></span>`}
      ${state.error && html`<p class="chart-none">${state.error.message}</p>`}
      ${state.loaded && state.empty && html`<p class="chart-none"><span>No data. ${chart.needs}</span></p>`}
    </div>
    <div class="chart-tip tnum" ref=${tip} hidden></div>
    ${large && state.rows.length > 0 && html`<${Legend} rows=${state.rows} />`}
  </figure>`;
});

/**
 * The chart of an incident's cause, with the agent's data. Its caller draws the title and the time
 * axis, which ends `right` pixels before the edge.
 */
export function CauseChart({ chart, from, to, right, height }) {
  const box = useRef(null);
  const tip = useRef(null);
  const plot = useRef(null);
  const [state, setState] = useState({ say: "" });
  const { id, limit } = chart.range;
  useEffect(() => {
    const cause = { member: chart.member, right };
    plot.current = new Plot(box.current, document.createElement("span"), tip.current, { chart: { id }, height, cause, onChange: setState });
    return () => plot.current.destroy();
  }, [id, chart.title, chart.member, limit?.value, right, height]);
  useEffect(() => {
    plot.current.show({ from, to, given: chart.range });
  }, [chart, right, height]);

  const threshold = limit ? `; threshold ${value(limit.value, chart.range.unit)}` : "";
  return html`<div class="chart" data-cause-chart=${id}>
    <div class="chart-box" ref=${box} role="img" aria-label=${`${chart.title}, last values: ${state.say}${threshold}`} style=${{ height: `${height}px` }}></div>
    <div class="chart-tip tnum" ref=${tip} hidden></div>
  </div>`;
}

function Legend({ rows }) {
  return html`<table class="chart-legend">
    <thead><tr><th scope="col">line</th><th scope="col" class="is-number">last</th><th scope="col" class="is-number">highest</th></tr></thead>
    <tbody>${rows.map((row, i) => html`<tr key=${i}><th scope="row"><span class="name"><${Mark} mark=${row.mark} />${row.name}</span></th><td class="is-number">${row.last}</td><td class="is-number">${row.highest}</td></tr>`)}</tbody>
  </table>`;
}

/** The drawing itself, outside of Preact: a diff every second would be too slow. */
class Plot {
  constructor(box, readout, tip, { cluster, chart, height, member, events, enlarge, cause, onChange }) {
    Object.assign(this, { box, readout, tip, chart, height, events, enlarge, cause, onChange });
    this.newSeries = () => new (cause ? GivenSeries : Series)(cluster, chart.id, member);
    this.series = this.newSeries();
    this.seen = true;
    this.followed = 0;
    this.stops = [
      everySecond(() => this.tick()),
      onTheme(() => this.rebuild()),
    ];
    this.sight = new IntersectionObserver(([entry]) => {
      this.seen = entry.isIntersecting;
      if (this.seen) this.tick();
    }, { rootMargin: "120px" });
    this.sight.observe(box);
    this.size = new ResizeObserver(([entry]) => this.resize(Math.floor(entry.contentRect.width)));
    this.size.observe(box);
  }

  destroy() {
    for (const stop of this.stops) stop();
    this.loader?.stop();
    clearTimeout(this.clicked);
    this.sight.disconnect();
    this.size.disconnect();
    this.u?.destroy();
    this.u = null;
    this.gone = true;
  }

  show(shown) {
    const grows = !shown.given && !shown.live && shown.from === this.shown?.from && shown.to >= this.shown.to;
    this.shown = shown;
    if (grows) return this.loader.reload();
    if (!shown.given) {
      this.u?.destroy();
      Object.assign(this, { u: null, series: this.newSeries(), broken: null });
    }
    this.#describe();
    const series = this.newSeries();
    const send = async (signal) => {
      await series[shown.live && series.loaded ? "follow" : "load"](...this.range().map(Math.floor), signal, shown.given);
      return series;
    };
    this.loader?.stop();
    this.loader = new Loader(() => ({ send }), ({ error }) => {
      if (series.loaded) this.series = series;
      this.broken = error;
      this.draw();
    });
  }

  moment(at) {
    this.at = at;
    this.u?.redraw(false);
  }

  tick() {
    if (!this.seen || !this.shown?.live || this.gone) return;
    const to = Math.floor(now());
    if (!this.loader.busy && to - this.followed >= FOLLOW_SECONDS && to % FOLLOW_SECONDS === 0) {
      this.followed = to;
      this.loader.reload();
    }
    this.draw();
  }

  range() {
    const to = this.shown.live ? now() : this.shown.to;
    return this.shown.live ? [to - this.shown.seconds, to] : [this.shown.from, to];
  }

  draw() {
    this.#describe();
    if (!this.series.loaded || !this.width) return;
    if (!this.u || this.series.names !== this.names) this.rebuild();
    const [min, max] = this.range();
    this.patience = patience(this.series.at, this.series.lines, this.series.step);
    this.stretches = gaps(this.series.at, this.series.lines, this.patience, [min, Math.min(max, now())]);
    this.u.batch(() => {
      this.u.setData([this.series.at, ...this.series.lines.map((line) => line.values)], false);
      this.u.setScale("x", { min, max });
    });
  }

  /** Update the text of the view if it changed. */
  #describe() {
    const lines = this.series.lines;
    const empty = !lines.some((line) => line.values.some(known));
    const [begin] = this.range();
    const rows = lines.map((line) => {
      const values = line.values.filter((one, i) => known(one) && this.series.at[i] >= begin);
      const [last, highest] = [values.at(-1), values.length ? Math.max(...values) : null].map((one) => value(one, this.series.unit));
      return { name: called(line), mark: line.mark, last, highest };
    });
    const say = rows.map((row) => `${row.name} ${row.last}`).join(", ");
    const key = `${this.series.loaded} ${empty} ${this.broken?.message} ${JSON.stringify(rows)}`;
    if (key === this.described) return;
    this.described = key;
    this.onChange({ loaded: this.series.loaded, error: this.broken, empty, say, rows });
    if (!(this.u?.cursor.left >= 0)) this.rest();
  }

  /** Without a crosshair, show the limit below the title. */
  rest() {
    const { limit, unit } = this.series;
    this.tip.hidden = true;
    this.readout.textContent = limit ? `limit ${value(limit.value, unit)}` : "";
  }

  resize(width) {
    if (width === this.width || width <= 0) return;
    this.width = width;
    if (this.u) this.u.setSize({ width, height: this.height });
    else if (this.shown) this.draw();
  }

  rebuild() {
    if (!this.width || !this.series.loaded) return;
    this.u?.destroy();
    this.names = this.series.names;
    this.u = new uPlot(this.#options(), [[], ...this.series.lines.map(() => [])], this.box);
    this.u.root.setAttribute("aria-hidden", "true");
    this.#listen(this.u);
    const [min, max] = this.range();
    this.u.batch(() => {
      this.u.setData([this.series.at, ...this.series.lines.map((line) => line.values)], false);
      this.u.setScale("x", { min, max });
    });
  }

  /** A click enlarges the chart, a drag zooms, and a tap shows the values. */
  #listen(u) {
    let down = null;
    u.over.addEventListener("pointerenter", () => (this.pointed = true));
    u.over.addEventListener("pointerleave", (event) => (this.pointed = event.pointerType !== "mouse"));
    u.over.addEventListener("pointerdown", (event) => {
      clearTimeout(this.clicked);
      [dragged, down] = [this, event];
      if (event.pointerType !== "mouse") u.setCursor({ left: event.offsetX, top: event.offsetY });
    });
    u.over.addEventListener("mouseup", (event) => {
      const click = down?.pointerType === "mouse" && !event.button && event.detail === 1 && Math.abs(event.clientX - down.clientX) < 4;
      if (click && this.enlarge) this.clicked = setTimeout(this.enlarge, DOUBLE_CLICK_MS);
    });
  }

  #options() {
    const colours = palette();
    const { lines, unit, limit } = this.series;
    const { cause } = this;
    const thickness = (line) => (cause && line.member === cause.member ? 3 : 1.5);
    const font = '11px system-ui, -apple-system, "Segoe UI", sans-serif';
    return {
      width: this.width,
      height: this.height,
      padding: cause ? [8, cause.right, 8, 0] : [6, widthOfNames(lines), 0, 0],
      legend: { show: false },
      cursor: {
        sync: { key: "time", setSeries: false },
        drag: { x: !cause, y: false, setScale: false },
        points: { size: 5 },
        y: false,
        bind: { dblclick: () => () => zoomOut() },
      },
      scales: { x: { time: true, auto: false }, y: { range: heights(limit, Boolean(cause)) } },
      axes: [
        {
          show: !cause, stroke: colours.axis, font, size: 20, gap: 4, grid: { show: false }, ticks: { show: false },
          splits: (u, _, min, max) => ticks(min, max, u.bbox.width / devicePixelRatio).map((tick) => tick.at),
          values: (u, splits) => labels(u, splits),
        },
        {
          stroke: colours.axis, font, size: LEFT, gap: 6, space: 34, ticks: { show: false },
          grid: { stroke: colours.line, width: 1 },
          ...(unit.startsWith("B") && { incrs: POWERS_OF_TWO }),
          values: (u, splits) => splits.map((split) => (split ? value(split, unit).replace(/\.0(?=\D)/, "") : "0")),
        },
      ],
      series: [{}, ...lines.map((line) => ({ stroke: colours.members[line.mark % 7], width: thickness(line), spanGaps: false, gaps: (u, _, from, to, found) => this.#real(u, found), points: { show: false } }))],
      hooks: {
        drawAxes: [(u) => (cause ? drawThreshold(u, limit, unit) : drawLimit(u, limit))],
        draw: [(u) => { drawGaps(u, this.stretches ?? []); drawNames(u, this.series.lines); drawMoments(u, this.at ? [this.at] : [], this.events); }],
        setSelect: [(u) => this.#zoom(u)],
        setCursor: [(u) => this.#read(u)],
      },
    };
  }

  /** Ignore gaps between values that are rare but complete. */
  #real(u, found) {
    const { min, max } = u.scales.x;
    const most = (this.patience / (max - min)) * u.bbox.width;
    return found.filter(([from, to]) => to - from > most);
  }

  #zoom(u) {
    if (dragged !== this || u.select.width < 6) return; // the other charts only follow
    const [from, to] = [u.select.left, u.select.left + u.select.width].map((x) => u.posToVal(x, "x"));
    u.setSelect({ left: 0, width: 0, top: 0, height: 0 }, false);
    zoom(from, to);
  }

  #read(u) {
    const { left, idx } = u.cursor;
    if (!known(idx) || left < 0) return this.rest();
    const at = u.posToVal(left, "x");
    const found = this.series.lines.map((line) => [line, this.#nearest(line, idx, at)]).filter(([, one]) => known(one));
    found.sort(([, a], [, b]) => b - a);
    const values = found.map(([line, one]) => [called(line), value(one, this.series.unit)]);
    this.readout.textContent = values.slice(0, MOST_READ).map((pair) => pair.join(" ")).join(" · ");
    this.tip.hidden = !this.pointed;
    if (this.pointed) this.#tell(at, values, LEFT + left);
  }

  /** The value of a line nearest to a time, unless that is in a gap. */
  #nearest(line, idx, at) {
    const reach = Math.ceil(this.patience / this.series.step);
    for (let step = 0; step <= reach; step++) {
      for (const i of [idx - step, idx + step]) {
        if (known(line.values[i]) && Math.abs(this.series.at[i] - at) <= this.patience / 2) return line.values[i];
      }
    }
    return null;
  }

  /** Fills the tooltip, beside the crosshair at `x`. */
  #tell(at, values, x) {
    const cell = (tag, textContent) => Object.assign(document.createElement(tag), { textContent });
    const rows = values.slice(0, MOST_IN_TIP).flatMap(([name, text]) => [cell("span", name), cell("b", text)]);
    const rest = values.length > MOST_IN_TIP ? `${values.length - MOST_IN_TIP} lower values` : !values.length && "no data";
    this.tip.replaceChildren(cell("time", when(at)), ...rows, ...(rest ? [cell("span", rest)] : []));
    const wide = this.tip.offsetWidth;
    this.tip.style.left = `${x + wide + 12 <= this.width ? x + 12 : Math.max(0, x - wide - 12)}px`;
  }
}

function called(line) {
  return line.key ? `${line.name} ${line.key}` : line.name;
}

function labels(u, splits) {
  const { min, max } = u.scales.x;
  const called = new Map(ticks(min, max, u.bbox.width / devicePixelRatio).map((tick) => [tick.at, tick.text]));
  return splits.map((split) => called.get(split) ?? "");
}
