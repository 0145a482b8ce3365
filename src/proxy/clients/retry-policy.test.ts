import assert from 'node:assert/strict';
import { test } from 'node:test';
import { retryDelayMs } from '../../protocol/index.ts';
import { msOf } from '../messages/times.ts';
import { LanguageOfAgent } from '../protocol/codes.ts';
import type { Settings } from '../protocol/types.ts';
import { UNKNOWN_GROUP } from './client-settings.ts';
import { retryPolicyFor } from './retry-policy.ts';

const orderly = { ...UNKNOWN_GROUP, consumeMessageOrderly: true };
const sum = (pause: (failures: number) => number): number =>
  Array.from({ length: orderly.retryMaxTimes }, (_, failures) => pause(failures)).reduce((a, b) => a + b);

test("the Node client's pauses for an ordered message add up to those of the group's policy", () => {
  const promised = sum((failures) => retryDelayMs(orderly, failures));
  for (const version of ['1.0.8', '1.0.10', '1.1.0']) {
    const settings = { userAgent: { language: LanguageOfAgent.NODE_JS, version } } as Settings;
    const { initial, max, multiplier } = retryPolicyFor(settings, orderly).exponentialBackoff!;
    // Version 1.0.8 takes the seconds of a duration for milliseconds.
    const [first, longest] = [initial, max].map((time) => (version === '1.0.8' ? time.seconds : msOf(time)));
    const taken = sum((failures) => Math.min(longest!, first! * multiplier ** failures));
    assert.equal(first, 1000, version);
    assert.ok(taken >= promised && taken < 1.01 * promised, `${version}: ${taken} ms for ${promised} ms`);
  }
});
