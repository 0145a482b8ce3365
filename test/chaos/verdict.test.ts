// The checks of `npm run chaos` must be able to fail.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { bodyOf, GROUPS, History, READS, type Sent } from './history.ts';
import { dealFaults, faultNames, MODES } from './plan.ts';
import { Verdict } from './verdict.ts';

/** The master is killed at 10 s, and another one serves from 13 s. Producers are served again from `resumeMs`. */
function failover(resumeMs: number) {
  const history = new History();
  const times = Array.from({ length: 300 }, (_, n) => 100 * n);
  const deliver = (entry: Sent, atMs: number, groups = GROUPS): void => {
    for (const group of groups) {
      if (READS[group].includes(entry.topic)) history.received(group, Buffer.from(bodyOf(entry)), atMs);
    }
  };
  for (const ms of times.filter((ms) => ms < 10_000 || ms >= resumeMs)) {
    for (const by of ['remoting', 'grpc'] as const) {
      deliver(Object.assign(history.add({ topic: 'single', by }, ms), { ackedMs: ms }), ms);
    }
  }
  const beats = times
    .filter((ms) => ms < 10_000 || ms >= 13_000)
    .map((atMs) => ({ atMs, addr: atMs < 10_000 ? 'a' : 'b' }));
  const episodes = [{ name: 'kill-master', fromMs: 10_000, toMs: 20_000, hasRestart: false }];
  const sentAt = (ms: number): Sent => [...history.sent.values()].find(({ sentMs }) => sentMs === ms)!;
  return { history, deliver, sentAt, problems: () => [...new Verdict(history, episodes, beats, String).problems()] };
}

test('clients may need two seconds more than the election, and no longer', () => {
  assert.deepEqual(failover(15_000).problems(), []);
  assert.match(
    failover(15_100).problems().join('\n'),
    /remoting producer was not served for 2100 ms.*\n.*grpc producer/,
  );
});

test('a run in which no master served steadily does not pass', () => {
  const beats = [1000, 2000, 3000, 4000].map((atMs) => ({ atMs, addr: 'a' }));
  const episodes = [{ name: 'storm', fromMs: 0, toMs: 500, hasRestart: true }];
  assert.match([...new Verdict(new History(), episodes, beats, String).problems()].join(), /cannot be judged/);
});

test('only the last second before a failover may be repeated', () => {
  const { deliver, sentAt, problems } = failover(13_000);
  deliver(sentAt(9100), 14_000);
  assert.deepEqual(problems(), []);
  deliver(sentAt(8900), 14_000, ['pop']);
  assert.match(problems().join('\n'), /^pop got a message again .* 1 times: .*1.1 s before kill-master[^\n]*$/);
});

test('losses, broken order, early timers and rolled back transactions are found', () => {
  const { deliver, history, problems } = failover(13_000);
  history.add({ topic: 'plain', by: 'grpc' }, 0).ackedMs = 1;
  deliver(history.add({ topic: 'fifo', by: 'grpc', key: 'k', number: 1 }, 0), 1, ['orderly']);
  deliver(history.add({ topic: 'timed', by: 'grpc', dueMs: 2 }, 0), 1, ['push']);
  deliver(Object.assign(history.add({ topic: 'tx', by: 'grpc' }, 0), { verdict: 'rollback' }), 1, ['push']);
  assert.match(
    problems().join('\n'),
    /before an earlier one.*early.*not committed.*push never got.*pop never got.*grpc never got/s,
  );
});

test('ten seeds have every fault of their mode, and on machines three do', () => {
  for (const setting of MODES.flatMap((mode) => [false, true].map((hasMachines) => ({ mode, hasMachines })))) {
    const dealt = Array.from({ length: setting.hasMachines ? 3 : 10 }, (_, n) => dealFaults(setting, n + 1, 4)).flat();
    assert.deepEqual(new Set(dealt), new Set(faultNames(setting)));
  }
});
