// Compares the topics, groups, users and quotas of the masters of each cluster.

import type { Finding } from '../../broker/index.ts';
import { type BrokerDefinitions, differences, readDefinitions } from '../../client/definitions/index.ts';
import type { AdminRequests, BrokerPlace } from '../../client/index.ts';
import { errorText, firstFindings, shellWord } from '../../common/index.ts';
import { Perm } from '../../protocol/index.ts';
import { byKey } from './cluster-lag.ts';

const MAX_FINDINGS_OF_A_KIND = 10;

/** Returns only findings, because the definitions hold passwords, which must not reach a report. */
export async function definitionFindings(requests: AdminRequests, masters: readonly BrokerPlace[]): Promise<Finding[]> {
  const findings: Finding[] = [];
  const read = (master: BrokerPlace): Promise<BrokerDefinitions | []> =>
    readDefinitions(requests, master).catch((error: unknown) => {
      const reason = errorText(error);
      findings.push({
        id: 'no-report',
        severity: 'note',
        figures: { reason },
        text:
          `The topics, groups, users and quotas of ${master.brokerName} could not be ` +
          `compared with those of the other masters: ${reason}.`,
        advice: 'Run the command again as a super user, or with a longer --timeout.',
      });
      return [];
    });
  for (const group of byKey(masters, ({ cluster }) => cluster).filter(({ length }) => length > 1)) {
    const brokers = (await Promise.all(group.map(read))).flat();
    findings.push(...firstFindings([...unfinishedMoves(brokers)], MAX_FINDINGS_OF_A_KIND));
    for (const ofKind of byKey(differences(brokers), ({ isMissing, kind }) => `${kind} ${isMissing}`)) {
      const all = ofKind.map(
        ({ address, isMissing, kind, name, text }): Finding => ({
          id: 'definitions-differ',
          // A larger machine may have a larger quota.
          severity: kind === 'quotas' && !isMissing ? 'note' : 'warning',
          figures: { kind, name },
          text,
          advice:
            kind === 'users'
              ? `If ${address} has the correct users, run "gantry users copy ${address}".`
              : `Run "gantry ${kind} set ${name}" with the right values, or "gantry definitions apply".`,
        }),
      );
      findings.push(...firstFindings(all, MAX_FINDINGS_OF_A_KIND));
    }
  }
  return findings;
}

/** A move that still runs looks the same as one that was interrupted. In both cases, new messages wait. */
function* unfinishedMoves(brokers: readonly BrokerDefinitions[]): Iterable<Finding> {
  const permAt = ({ stored }: BrokerDefinitions, name: string): number => Number(stored.topics.get(name)?.['perm']);
  for (const target of brokers) {
    for (const name of target.topics.keys()) {
      if (permAt(target, name) !== Perm.WRITE || !brokers.some((one) => permAt(one, name) & Perm.READ)) continue;
      yield {
        id: 'definitions-differ',
        severity: 'warning',
        figures: { kind: 'topics', name },
        text:
          `${name} is write-only on ${target.brokerName}, as it is during "gantry ` +
          'topics move", so nobody can read its messages there.',
        advice:
          `Unless the move is still running, finish it with "gantry topics move ${shellWord(name)} ` +
          `--to ${shellWord(target.brokerName)} --yes", or undo it with --back.`,
      };
    }
  }
}
