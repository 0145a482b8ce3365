// Advises on a server that has not answered. The advice for an absent server, to start or to replace it, would harm one
// that is merely cut off.

import { errorText, namesDenial } from '../../common/index.ts';
import { type Silence, silenceOf } from '../../remoting/index.ts';

/** Both fields are set if a server has not answered the survey. */
export interface Unanswered {
  readonly error?: string;
  readonly silence?: Silence;
}

/** Findings continue the error's text, so it has no full stop of its own. */
export function unanswered(error: unknown): Required<Unanswered> {
  return { error: errorText(error).replace(/\.$/, ''), silence: silenceOf(error) };
}

const ADVICE: Readonly<Record<Exclude<Silence, 'absent'>, string>> = {
  unreachable:
    'It cannot be reached from here, but it may be running. Check its machine ' +
    'and the network to it, or ask from another machine.',
  slow:
    'It accepts connections, so it is running. Try again with a longer --timeout. ' +
    'If it still does not answer, it hangs: run "gantry profile" on its machine.',
  refusing: 'It runs, but refuses this command. Check ROCKETMQ_ACCESS_KEY, ROCKETMQ_SECRET_KEY and GANTRY_TLS.',
  incompatible:
    'It runs, but this command cannot examine it. Use the command of its own release, ' +
    'and upgrade it as docs/operate/upgrade.md describes.',
};

const IF_DENIED =
  'It runs, and needs the credentials of a user who may examine it. Set ROCKETMQ_ACCESS_KEY and ROCKETMQ_SECRET_KEY ' +
  "to that user's name and password.";

/** Returns the advice about a server that has not answered. `ifGone` says how to retire it. */
export function adviceFor(silence: Silence, error: string | undefined, ifGone: string): string {
  if (namesDenial(error ?? '')) return IF_DENIED;
  if (silence === 'absent') return `Start it. ${ifGone}`;
  return silence === 'unreachable' ? `${ADVICE.unreachable} ${ifGone}` : ADVICE[silence];
}
