// Checks on the brokers themselves that a move leaves no group suspended. Its record says which groups it has suspended,
// but a record can be lost with its name servers.
//
// If a group is suspended on a target but not on another broker of the topic, the move fails, and prints the command
// that resumes the group. `--ignore GROUP` accepts the suspension. If the record says that the move has already
// finished, running the command again only warns of such a group.

import { shellWord } from '../../../common/index.ts';
import { named, refusal } from '../../index.ts';
import type { MoveAccess } from './access.ts';
import type { MovePlan } from './plan.ts';

/**
 * An operator may have suspended a group too, so none is resumed here. The plan must be current.
 * @throws GantryError if a group reads on one broker of the topic, but not on one to which the topic has gone.
 */
export async function expectGroupsRead(cluster: MoveAccess, plan: MovePlan, ignore: readonly string[]): Promise<void> {
  const { brokers, record, topic } = plan;
  const commands: string[] = [];
  const names = new Set<string>();
  for (const { address, brokerName, groups } of brokers) {
    if (!(brokerName in record.goal) && brokerName !== record.to) continue;
    for (const group of await cluster.readersOf(address, topic)) {
      if (groups.get(group)?.['consume'] !== false) continue;
      const command = `"gantry groups set ${shellWord(group)} --consume true -b ${shellWord(brokerName)}"`;
      const readsElsewhere = brokers.some((other) => other.groups.get(group)?.['consume'] === true);
      if (readsElsewhere && brokerName in record.goal && !ignore.includes(group)) {
        commands.push(command);
        names.add(`${group} on ${brokerName}`);
      } else {
        cluster.warn(`${group} is suspended on ${brokerName}; ${command} resumes it`);
      }
    }
  }
  if (commands.length === 0) return;
  throw refusal(
    `${topic} does not reach a suspended group: ${named([...names])}. A move whose record is lost may have left it so. ` +
      `Run ${named(commands)}, and then this command again. If the suspension is meant, add --ignore GROUP`,
  );
}
