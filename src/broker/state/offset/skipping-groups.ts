// Names the groups that may have skipped messages, each with the commands that reset it.

import { type Findings, type Logger, listText, MAX_SUBJECTS, shellWord } from '../../../common/index.ts';

export interface Skip {
  readonly group: string;
  readonly topic: string;
  /** Where the new messages begin in each queue. */
  readonly queues: ReadonlyArray<{ readonly queueId: number; readonly offset: number }>;
  /** Completes "They have the offsets of lost ones, and ...". */
  readonly reason: string;
  readonly forMs: number;
}

const FINDING = 'consumers-may-skip';
const NAMED_QUEUES = 16;
const OTHERS = 'other groups';

export class SkippingGroups {
  readonly #logger: Logger;
  readonly #findings: Findings;
  readonly #brokerName: () => string;

  constructor(logger: Logger, findings: Findings, brokerName: () => string) {
    this.#logger = logger;
    this.#findings = findings;
    this.#brokerName = brokerName;
  }

  /** Returns the subjects that `doctor` shows now. */
  #shown(): string[] {
    const findings = this.#findings.list() ?? [];
    return findings.filter(({ id }) => id === FINDING).map(({ subject = '' }) => subject);
  }

  name(subject: string, { forMs, group, queues, reason, topic }: Skip): void {
    const commands = queues.map(
      ({ offset, queueId }) =>
        `"gantry reset ${shellWord(group)} ${shellWord(topic)} -b ${shellWord(this.#brokerName())} --queue ${queueId} --offset ${offset} --yes"`,
    );
    const text =
      `Group ${group} may have skipped messages of topic ${topic}. ` +
      'The last messages of a queue were lost, so new messages reuse offsets that the group may already have ' +
      `passed, and ${reason}.`;
    const advice = `Run ${listText(commands, NAMED_QUEUES)}. A consumer that keeps its own offsets must also seek to those offsets.`;
    const finding = { id: FINDING, severity: 'warning', forMs } as const;
    const shown = this.#shown();
    const hasRoom = shown.includes(subject) || shown.length < MAX_SUBJECTS - 1;
    if (!hasRoom || commands.length > NAMED_QUEUES) this.#logger.warn(`${text} Run ${commands.join(', ')}.`);
    if (hasRoom) return this.#findings.raise({ ...finding, subject, group, topic, text, advice });
    this.#findings.raise({
      ...finding,
      subject: OTHERS,
      text: 'More groups may have skipped messages than can be listed here.',
      advice: `The broker's log names each group, with the command that rewinds it. Search the log for "may have skipped".`,
    });
  }

  clear(subject: string): void {
    this.#findings.clear(FINDING, subject);
  }
}
