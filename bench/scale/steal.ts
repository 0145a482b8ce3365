// Tells for how long the hypervisor has kept this thread's virtual core from running. Some kernels charge that steal
// time to the thread that was on the core, so a pause of the machine looks like a long turn.

import { openSync, readFileSync, readSync } from 'node:fs';

/** `/proc/stat` counts in hundredths of a second. */
const UNIT_MS = 10;
const STEAL_FIELD = 8;
/** The place of `processor` in `/proc/thread-self/stat`, among the fields behind the name. */
const CORE_FIELD = 36;

export class StealTime {
  readonly #file = openSync('/proc/stat', 'r');
  #before = Buffer.alloc(16 * 1024);
  #after = Buffer.alloc(16 * 1024);

  /** Ends one interval and begins the next. It parses nothing, so that it adds no garbage to the measured process. */
  mark(): void {
    const oldest = this.#before;
    this.#before = this.#after;
    this.#after = oldest;
    readSync(this.#file, oldest, 0, oldest.length, 0);
  }

  /** The steal time between the last two marks. */
  get lastMs(): number {
    const stat = readFileSync('/proc/thread-self/stat', 'latin1');
    const core = stat.slice(stat.lastIndexOf(')') + 2).split(' ')[CORE_FIELD]!;
    return stolenMs(this.#before.toString('latin1'), this.#after.toString('latin1'), core);
  }
}

/** Compares two texts of `/proc/stat`. It returns 0 if one lacks the core. */
export function stolenMs(before: string, after: string, core: string): number {
  const unitsIn = (text: string): number =>
    Number(new RegExp(`^cpu${core} .*`, 'm').exec(text)?.[0].split(' ')[STEAL_FIELD]);
  return UNIT_MS * (unitsIn(after) - unitsIn(before)) || 0;
}
