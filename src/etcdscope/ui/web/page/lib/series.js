// The data of one chart: loads all of it once, then only new values, and drops old ones.
import { range } from "./ranges.js";

// The agent keeps a value every five seconds.
const SLOT = 5;
// Steps of whole hours are read from the hourly summaries, which is much cheaper.
const HOUR = 3600;
const POINTS = 300;
// Slots to load again, since they may have been incomplete.
const UNSURE_SLOTS = 2;

/** A line belongs to a member, or to a member and a key, such as a peer. */
const keyOf = (line) => `${line.member} ${line.key ?? ""}`;

export class Series {
  /** `member`: keep only its lines; empty: all. */
  constructor(cluster, id, member = "") {
    Object.assign(this, { cluster, id, member, at: [], lines: [], unit: "", limit: null, source: "" });
    this.loaded = false;
    this.step = SLOT;
  }

  /** Identifies the set of lines. */
  get names() {
    return this.lines.map((line) => `${keyOf(line)} ${line.name} ${line.mark}`).join();
  }

  /** Loads a time range. */
  async load(from, to, signal) {
    const grain = (to - from) / POINTS < HOUR / 2 ? SLOT : HOUR;
    const step = Math.max(SLOT, Math.ceil((to - from) / POINTS / grain) * grain);
    const data = await this.#ask(from, to, step, signal);
    const { at, lines, unit, limit, source } = data;
    Object.assign(this, { step, at, lines, unit, limit, source, loaded: true });
  }

  /** Loads new values, and drops those before `from`. */
  async follow(from, to, signal) {
    const sure = (this.at.at(-1) ?? from) - UNSURE_SLOTS * this.step;
    if (to - sure < this.step) return;
    if (sure < from) await this.load(from, to, signal);
    else this.#append(await this.#ask(sure, to, this.step, signal));
    this.#forget(from - this.step);
  }

  #append(data) {
    this.limit = data.limit;
    const keep = data.at.length ? this.at.findIndex((at) => at >= data.at[0]) : -1;
    if (keep >= 0) this.#cut(keep);
    const known = new Set(this.lines.map(keyOf));
    for (const line of data.lines) {
      if (!known.has(keyOf(line))) this.lines.push({ ...line, values: this.at.map(() => null) });
    }
    const fresh = new Map(data.lines.map((line) => [keyOf(line), line]));
    for (const line of this.lines) {
      // An added member gets its name only when it starts.
      const { name, mark, values } = fresh.get(keyOf(line)) ?? { ...line, values: data.at.map(() => null) };
      Object.assign(line, { name, mark });
      line.values.push(...values);
    }
    this.at.push(...data.at);
  }

  #cut(length) {
    this.at.length = length;
    for (const line of this.lines) line.values.length = length;
  }

  #forget(before) {
    const keep = this.at.findIndex((at) => at >= before);
    if (keep < 60) return; // too few to copy the arrays
    this.at.splice(0, keep);
    for (const line of this.lines) line.values.splice(0, keep);
    this.lines = this.lines.filter((line) => line.values.some((value) => value !== null));
  }

  async #ask(from, to, step, signal) {
    const data = await range(this.cluster, this.id, from, to, step, signal);
    if (!this.member) return { ...data };
    return { ...data, lines: data.lines.filter((line) => line.member === this.member) };
  }
}

/** Data that came with another response. It has the interface of `Series`, and asks for nothing. */
export class GivenSeries extends Series {
  async load(_from, _to, _signal, { at, lines, unit, limit, source }) {
    Object.assign(this, { step: at[1] - at[0] || SLOT, at, lines, unit, limit, source, loaded: true });
  }
}
