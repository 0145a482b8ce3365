import assert from 'node:assert/strict';
import { test } from 'node:test';
import { noMaster } from './cluster-checks.ts';
import type { BrokerSnapshot } from './types.ts';

function adviceForSlave(writeRefusal: string | undefined): string {
  const replication = { brokerId: 1, master: { address: 'a:10912', connected: false } };
  const [finding] = noMaster({ replication, standing: [], writeRefusal } as unknown as BrokerSnapshot);
  return finding!.advice;
}

test('a slave whose own log has failed is told to restart, and any other to look at its master', () => {
  assert.match(adviceForSlave('a sync of the CommitLog failed'), /a sync of the CommitLog failed.*restart the broker/);
  assert.match(adviceForSlave(undefined), /^If the master is down/);
});

test('a master that copies its log back is reported here only if its own log has failed', () => {
  const replication = { brokerId: 0, master: { address: 'b:10912', connected: false } };
  const held = { replication, standing: [{ id: 'master-behind-slave' }] };
  const adviceWith = (writeRefusal?: string): string[] =>
    [...noMaster({ ...held, writeRefusal } as unknown as BrokerSnapshot)].map(({ advice }) => advice);
  assert.deepEqual(adviceWith(), []);
  assert.match(adviceWith('no space left').join(), /restart the broker/);
});
