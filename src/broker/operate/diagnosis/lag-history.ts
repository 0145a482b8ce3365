// Keeps the lag of each group for the last quarter of an hour, so that a page that was just opened has a plot. It takes
// its samples from the snapshots of groups, which a server makes once a minute anyway.

const MINUTE_MS = 60_000;
const KEPT_MINUTES = 15;

export class LagHistory {
  /** Only groups that have lagged in that time have an entry. */
  readonly #groups = new Map<string, { minute: number; lags: number[] }>();

  /** Notes a group's lag, and returns that of each minute up to this one. A minute without a sample repeats the last. */
  note(group: string, lag: number, monotonicMs: number): number[] | undefined {
    const minute = Math.floor(monotonicMs / MINUTE_MS);
    const known = this.#groups.get(group) ?? { minute, lags: [lag] };
    const passed = Math.min(KEPT_MINUTES, minute - known.minute);
    const lags = [...known.lags, ...Array<number>(passed).fill(known.lags.at(-1)!)].slice(-KEPT_MINUTES);
    if (passed > 0) lags[lags.length - 1] = lag;
    if (lag === 0 && lags.every((one) => one === 0)) return void this.#groups.delete(group);
    this.#groups.set(group, { minute, lags });
    return lags;
  }

  keepOnly(isKept: (group: string) => boolean): void {
    for (const group of this.#groups.keys()) if (!isKept(group)) this.#groups.delete(group);
  }
}
