// Does the work of `gantry transactions`, which lists a cluster's open transactions and ends them.

import { BrokerTransactions, type OpenTransaction } from '../client/index.ts';
import { PropertyName } from '../message/index.ts';
import { ROCKSDB_TRANS_HALF_TOPIC } from '../protocol/index.ts';
import { CommandFailure, print, printJson, safeText } from '../server/terminal/index.ts';
import type { Cluster } from './cluster.ts';

export type TransactionAction = 'list' | 'commit' | 'rollback' | 'recheck';

/** Runs the action. `ids` are unique keys or offset message ids. @throws CommandFailure, GantryError */
export async function transactions(
  cluster: Cluster,
  action: TransactionAction,
  ids: readonly string[],
  onlyParked: boolean,
): Promise<void> {
  const found: OpenTransaction[] = [];
  for (const broker of await cluster.addresses()) {
    const onBroker = new BrokerTransactions(cluster, broker);
    if (!onlyParked) found.push(...(await onBroker.open()));
    if (onlyParked || action === 'recheck') found.push(...(await onBroker.parked()));
  }
  if (action === 'list') for (const one of found) printFound(one, cluster.options.json === true);
  else for (const id of ids) await act(cluster, action, id, found);
}

async function act(
  cluster: Cluster,
  action: Exclude<TransactionAction, 'list'>,
  id: string,
  found: readonly OpenTransaction[],
): Promise<void> {
  const { broker, message } = await cluster.findToRemove(async () => {
    // A checked message may have several copies. The last one is the newest.
    const one = found.findLast((half) => half.message.messageId === id || half.message.offsetMessageId === id);
    if (one !== undefined) return one;
    const hint = action === 'recheck' ? '' : ', and "gantry transactions recheck" reopens a parked transaction';
    throw new CommandFailure(`no open transaction ${id}; "gantry transactions list" shows them${hint}`);
  });
  const onBroker = new BrokerTransactions(cluster, broker);
  await (action === 'recheck' ? onBroker.recheck(message) : onBroker.end(message, action === 'commit'));
  if (cluster.options.json) printJson({ action, id, broker, done: true });
  else print(safeText(`${action}: ${id} on ${broker}`));
}

function printFound({ broker, message, parked }: OpenTransaction, json: boolean): void {
  const { properties } = message;
  const row = {
    id: message.messageId,
    offsetMsgId: message.offsetMessageId,
    broker,
    topic: properties.get(PropertyName.REAL_TOPIC) ?? null,
    queueId: Number(properties.get(PropertyName.REAL_QID) ?? -1),
    group: properties.get(PropertyName.PGROUP) ?? null,
    // If the transaction is stored in RocksDB, no request returns how often it was checked.
    checks:
      message.topic === ROCKSDB_TRANS_HALF_TOPIC
        ? null
        : Number(properties.get(PropertyName.TRANSACTION_CHECK_TIMES) ?? 0),
    born: new Date(message.bornTimestamp).toISOString(),
    bornHost: message.bornHost,
    bytes: message.body.length,
    parked,
  };
  if (json) return printJson(row);
  const cells = [row.id, row.topic, row.group, `${row.checks ?? '?'} checks`, row.born, row.bornHost, broker];
  print([...cells, ...(parked ? ['parked'] : [])].map((cell) => safeText(String(cell))).join('\t'));
}
