import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FakeClock, loggedFindings, silentLogger } from '../../../../common/index.ts';
import { withdrawWhenCutOff } from './withdrawal.ts';

type Arguments = Parameters<typeof withdrawWhenCutOff>;

test('a master withdraws only while it lacks both its controllers and a slave that sends wait for', () => {
  const peerClock = new FakeClock();
  const store = { config: { allAckInSyncStateSet: true, inSyncReplicas: 1 }, replication: {} };
  const state = { slaves: 2, calls: [] as boolean[] };
  const elected = {
    controllerLostMs: 0,
    ha: {
      syncStateSet: { members: [1, 2, 3], epoch: 1 },
      runtimeInfo: () => ({ inSyncSlaveNums: state.slaves, haConnectionInfo: Array(state.slaves) }),
    },
  };
  const registration = { setWithdrawn: (is: boolean) => state.calls.push(is) };
  const config = { controllerHeartBeatTimeoutMills: 4000 };
  const deps = { config, peerClock, findings: loggedFindings(silentLogger), store };
  withdrawWhenCutOff(...([deps, elected, registration] as unknown as Arguments));
  const callsWith = ({ controllerLostMs, slaves }: { controllerLostMs: number; slaves: number }): boolean[] => {
    elected.controllerLostMs = controllerLostMs;
    state.slaves = slaves;
    peerClock.advance(1000);
    return state.calls.splice(0);
  };
  assert.deepEqual(callsWith({ controllerLostMs: 60_000, slaves: 2 }), []);
  assert.deepEqual(callsWith({ controllerLostMs: 0, slaves: 0 }), []);
  assert.deepEqual(callsWith({ controllerLostMs: 4000, slaves: 0 }), []);
  assert.deepEqual(callsWith({ controllerLostMs: 5000, slaves: 1 }), [true]);
  assert.deepEqual(callsWith({ controllerLostMs: 0, slaves: 1 }), [false]);
  config.controllerHeartBeatTimeoutMills = 10_000;
  assert.deepEqual(callsWith({ controllerLostMs: 9000, slaves: 1 }), []);
  store.config.allAckInSyncStateSet = false;
  assert.deepEqual(callsWith({ controllerLostMs: 60_000, slaves: 0 }), []);
  store.config.inSyncReplicas = 2;
  assert.deepEqual(callsWith({ controllerLostMs: 60_000, slaves: 0 }), [true]);
});
