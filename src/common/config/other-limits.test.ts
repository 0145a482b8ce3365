import assert from 'node:assert/strict';
import { test } from 'node:test';
import { otherLimits } from './other-limits.ts';
import { readBrokerSettings, readProxySettings } from './roles.ts';

const broker = (text: string) => readBrokerSettings({ file: { path: 'broker.conf', text } });
const proxy = (values: object) => readProxySettings({ file: { path: 'proxy.json', text: JSON.stringify(values) } });

test('a raised limit names the lower one that still counts', () => {
  const [grpc, frame] = otherLimits([broker('maxMessageSize=33554432')]);
  assert.match(grpc!, /for gRPC clients .* 4194304 unless it was raised too$/);
  assert.match(frame!, /for remoting clients .* frame of 16777216 bytes/);
  assert.match(otherLimits([broker('timerMaxDelaySec=604800'), proxy({})]).join(), /Mills, which is 86400000$/);
  assert.match(otherLimits([proxy({ maxDelayTimeMills: 604_800_000 })]).join(), /broker's timerMaxDelaySec/);
});

test('nothing is said of defaults, of limits that were raised together, or of one that was not changed', () => {
  const raised = broker('maxMessageSize=8388608\ntimerMaxDelaySec=604800');
  assert.deepEqual(otherLimits([broker(''), proxy({})]), []);
  assert.deepEqual(otherLimits([raised, proxy({ maxMessageSize: 0, maxDelayTimeMills: 604_800_000 })]), []);
  assert.deepEqual(otherLimits([raised], ['traceOn']), []);
});

test('a written fileReservedTime is named if it cuts the time of consumed messages short', () => {
  const textsOf = (lines: string): string[] => otherLimits([broker(`gantryKeepConsumedHours=168\n${lines}`)]);
  assert.match(textsOf('fileReservedTime=72').join(), /=168 has no effect beyond fileReservedTime, which is set to 72/);
  assert.deepEqual([textsOf(''), textsOf('fileReservedTime=168')], [[], []]);
});
