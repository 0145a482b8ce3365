import type { Clock } from './clock.ts';
import type { Logger } from './logger.ts';

/** What nearly every part is given, so that a test or a seed decides about time and sees what is logged. */
export interface BaseDependencies {
  readonly clock: Clock;
  readonly logger: Logger;
}
