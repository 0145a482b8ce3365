// Logs the findings that `gantry doctor` derives from a broker's snapshot, and adds them to its history, when they begin
// and when they end. The standing findings do that themselves.
//
// A broker also runs `doctor`'s checks on itself every 10 s, and the checks of its consumer groups every minute. It
// logs each finding with the field `finding`, and logs `Resolved:` when the problem has ended. A broker that you embed
// in your own program has neither these checks nor the watchdog.

import {
  type BrokerContext,
  brokerSnapshot,
  diagnoseInTurns,
  type Finding,
  type GroupSnapshot,
  groupSnapshots,
} from '../../broker/index.ts';
import { type Clock, guardedLogger, type Logger, Rounds, StandingFindings } from '../../common/index.ts';

const DIAGNOSIS_MS = 10_000;
/** The lag of all groups costs much more than the rest of a diagnosis, so it is renewed only every sixth time. */
const GROUPS_EVERY = 6;
const LOSSES = ['messages-lost', 'transactions-parked'];

/** Returns the function that stops the logging. */
export function logFindings(context: BrokerContext, clock: Clock, logger: Logger): () => void {
  // These are kept apart from the broker's standing findings, or `doctor` would show each of them twice.
  let findings: StandingFindings | undefined = new StandingFindings(guardedLogger(logger), clock);
  // A loss is in the history already.
  findings.sendEventsTo((event) => {
    if (!LOSSES.includes(event.finding!)) context.recordEvent(event);
  });
  let groups: readonly GroupSnapshot[] | undefined;
  let rounds = 0;
  const renew = async (): Promise<void> => {
    if (rounds++ % GROUPS_EVERY === 0) groups = await groupSnapshots(context);
    const all = await diagnoseInTurns(clock, await brokerSnapshot(context), groups);
    const derived = all.filter(({ figures }) => !('subject' in figures));
    findings?.replace(derived.map((one) => ({ ...one, ...namesOf(one), subject: subjectOf(one) })));
  };
  const diagnoses = new Rounds({ clock, logger, failure: 'no diagnosis', work: renew, pauseMs: () => DIAGNOSIS_MS });
  diagnoses.start();
  return () => {
    diagnoses.stop();
    // A diagnosis that is under way would report the shutdown as a fault.
    findings = undefined;
  };
}

function namesOf({ figures: { group, topic } }: Finding): Record<'group' | 'topic', string | undefined> {
  return { group: group?.toString(), topic: topic?.toString() };
}

/** Tells findings with the same id apart. Where `group` comes without a lag, it is only an example. */
function subjectOf({ figures: { address, event, folder, group, lag, level, topic }, id, watermark }: Finding): string {
  const isOfGroup = lag !== undefined || id === 'message-keeps-failing' || id.startsWith('dead-letters-');
  return [watermark, address, event, folder, level, !isOfGroup ? '' : `${group} ${topic}`].join();
}
