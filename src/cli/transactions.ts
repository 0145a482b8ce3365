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
  const brokers = (await cluster.addresses()).map((broker) => new BrokerTransactions(cluster, broker));
  const found: OpenTransaction[] = [];
  if (action === 'list') {
    for (const broker of brokers)
      for (const one of await (onlyParked ? broker.parked() : broker.open())) found.push(one);
    for (const one of found) printFound(one, cluster.options.json === true);
    return;
  }
  for (const broker of brokers) found.push(...(await broker.openInIndex(new Set(ids))));
  // Only for an id that the index lacks are all half messages read.
  const missing = new Set(ids.filter((id) => !found.some((one) => hasId(one, id))));
  for (const broker of missing.size > 0 ? brokers : []) {
    found.push(...(await broker.open(missing)));
    if (action === 'recheck') found.push(...(await broker.parked(missing)));
  }
  for (const id of ids) await act(cluster, action, id, found);
}

function hasId({ message }: OpenTransaction, id: string): boolean {
  return message.messageId === id || message.offsetMessageId === id;
}

async function act(
  cluster: Cluster,
  action: Exclude<TransactionAction, 'list'>,
  id: string,
  found: readonly OpenTransaction[],
): Promise<void> {
  const { broker, message } = await cluster.findToRemove(async () => {
    // A checked message may have several copies. The last one is the newest.
    const one = found.findLast((half) => hasId(half, id));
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
