import assert from 'node:assert/strict';
import { test } from 'node:test';
import { noMaster } from './cluster-checks.ts';
import type { BrokerSnapshot } from './types.ts';

function adviceForSlave(unwritableReason: string | undefined): string {
  const replication = { brokerId: 1, master: { address: 'a:10912', connected: false } };
  const [finding] = noMaster({ replication, standing: [], unwritableReason } as unknown as BrokerSnapshot);
  return finding!.advice;
}

test('a slave whose own log has failed is told to restart, and any other to look at its master', () => {
  assert.match(adviceForSlave('a sync of the CommitLog failed'), /a sync of the CommitLog failed.*restart the broker/);
  assert.match(adviceForSlave(undefined), /^If the master runs/);
});
