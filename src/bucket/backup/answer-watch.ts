// Measures how long a bucket has been silent. A server that hangs gives no error until a request's last attempt has
// timed out, which takes a minute. Until then, the length of the silence is the only sign of why the backup is behind.

import type { Clock } from '../../common/index.ts';
import { type Bucket, intercept } from '../target/index.ts';

export class AnswerWatch {
  /** The requests that are made through this view of the bucket are watched. */
  readonly bucket: Bucket;
  readonly #clock: Clock;
  #open = 0;
  #sinceMs = 0;

  constructor(bucket: Bucket, clock: Clock) {
    this.#clock = clock;
    this.bucket = intercept(bucket, (request) => this.#watch(request()));
  }

  /** Returns for how long requests have been under way without any of them ending. */
  get unansweredMs(): number {
    return this.#open === 0 ? 0 : Math.round(this.#clock.monotonic() - this.#sinceMs);
  }

  #watch<T>(request: Promise<T>): Promise<T> {
    if (this.#open++ === 0) this.#sinceMs = this.#clock.monotonic();
    request.then(this.#ended, this.#ended);
    return request;
  }

  readonly #ended = (): void => {
    this.#open--;
    this.#sinceMs = this.#clock.monotonic();
  };
}
