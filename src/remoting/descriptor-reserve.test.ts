import assert from 'node:assert/strict';
import type { Socket } from 'node:net';
import { test } from 'node:test';
import { FakeClock, StandingFindings, silentLogger } from '../common/index.ts';
import { DescriptorReserve } from './descriptor-reserve.ts';

test('connections are refused before they take the descriptors of the store, until the limit is raised', () => {
  const clock = new FakeClock();
  const logger = silentLogger;
  const findings = new StandingFindings(logger, clock);
  let limit = 256;
  const reserve = new DescriptorReserve({ clock, findings }, () => limit);
  const closed: Array<number | undefined> = [];
  const admits = (fd: number | undefined): boolean =>
    reserve.admits({ _handle: { fd }, destroy: () => closed.push(fd) } as unknown as Socket);
  assert.deepEqual([undefined, -1, 191, 192, 255].map(admits), [true, true, true, false, false]);
  assert.deepEqual(closed, [192, 255]);
  assert.match(findings.list()[0]!.text, /192 of the 256 file descriptors/);
  limit = 1024;
  clock.advance(10_000);
  assert.deepEqual([192, 192].map(admits), [false, true]);
  clock.advance(60_000);
  assert.deepEqual(findings.list(), []);
});
