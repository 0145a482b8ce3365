import type { Clock } from '../../../common/index.ts';

/** Counts the bytes of a connection, second by second. */
export class FlowMonitor {
  readonly #clock: Clock;
  #second = 0;
  #bytes = 0;
  #bytesBefore = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  add(bytes: number): void {
    this.#roll();
    this.#bytes += bytes;
  }

  get thisSecond(): number {
    this.#roll();
    return this.#bytes;
  }

  get lastSecond(): number {
    this.#roll();
    return this.#bytesBefore;
  }

  #roll(): void {
    const second = Math.floor(this.#clock.monotonic() / 1000);
    if (second === this.#second) return;
    this.#bytesBefore = second === this.#second + 1 ? this.#bytes : 0;
    this.#bytes = 0;
    this.#second = second;
  }
}
