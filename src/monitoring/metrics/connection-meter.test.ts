import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FakeClock, SeededRandom } from '../../common/index.ts';
import { FLAG_ONEWAY, FrameWriter, HeaderView } from '../../remoting/index.ts';
import { ConnectionMeter } from './connection-meter.ts';
import type { Buckets } from './family.ts';
import { RequestTimes } from './request-times.ts';

test('every answer is matched with its request, in any order and form', () => {
  const clock = new FakeClock();
  const random = new SeededRandom(1);
  const times = new RequestTimes(() => {});
  const writer = new FrameWriter();
  const meter = new ConnectionMeter(times, clock, new HeaderView());
  const open: Array<{ opaque: number; atMs: number }> = [];
  const expected: Record<string, number> = {};
  for (let next = -50; next < 5000 || open.length > 0; clock.advance(1)) {
    for (let n = random.int(40); n > 0 && next < 5000; n--) {
      next += 1 + random.int(3);
      meter.received(11, next, false, clock.now());
      open.push({ opaque: next, atMs: clock.now() });
    }
    const pieces: Uint8Array[] = [];
    for (const { opaque, atMs } of open.splice(random.int(open.length + 1), 10)) {
      const waits = random.int(5) === 0;
      const fails = random.int(5) === 0;
      if (waits) meter.waits(opaque);
      // A request of the broker to its client may have the same opaque.
      writer.begin(40, opaque, FLAG_ONEWAY);
      writer.endHeader();
      writer.endFrame();
      writer.begin(fails ? 1 : 0, opaque);
      writer.endHeader(random.int(3) === 0 ? '"opaque":7' : undefined);
      const bodyBytes = random.int(2) * 100;
      writer.endFrame(bodyBytes);
      if (bodyBytes > 0) pieces.push(writer.take().bytes, new Uint8Array(bodyBytes));
      const key = `${waits} ${fails ? 'system_error' : 'success'}`;
      expected[key] = (expected[key] ?? 0) + clock.now() - atMs;
    }
    meter.sent([...pieces, writer.take().bytes]);
  }
  const sums = times
    .latencies()[0]!
    .points.map(([labels, buckets]) => [
      `${labels['is_long_polling']} ${labels['response_code']}`,
      (buckets as Buckets).sum,
    ]);
  assert.deepEqual(Object.fromEntries(sums), expected);
});
