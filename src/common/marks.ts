// A mark names a rare branch that some test must reach. That test says so with `reaching` of marks.test.support.ts, and
// so fails when a change of a limit or a fake leads it past the branch. test/repository/marks.test.ts demands one for each mark.

import { type Channel, channel } from 'node:diagnostics_channel';

export const MARKS: Channel = channel('gantry:internal:marks');

/** `name` must be a string literal. Outside a test, the call does nothing. */
export function mark(name: string): void {
  MARKS.publish(name);
}
