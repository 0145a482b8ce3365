// The seeded fuzzers of what the proxy reads from gRPC clients.

import { Dice } from './dice.ts';
import { fuzzHpack } from './hpack.ts';
import { fuzzHttp2 } from './http2.ts';
import { fuzzProtobuf } from './protobuf.ts';

type Fuzzer = (dice: Dice) => boolean | Promise<boolean>;

export const FUZZERS: Readonly<Record<string, Fuzzer>> = { hpack: fuzzHpack, http2: fuzzHttp2, protobuf: fuzzProtobuf };

/** Runs `count` seeds from `first` on, and returns how many damaged inputs were refused. @throws with the seed */
export async function runSeeds(name: string, first: number, count: number): Promise<number> {
  let refused = 0;
  for (let seed = first; seed < first + count; seed++) {
    try {
      if (await FUZZERS[name]!(new Dice(seed))) refused++;
    } catch (cause) {
      throw new Error(`repeat with: npm run fuzz:grpc -- ${name} --first ${seed} --seeds 1\n${cause}`, { cause });
    }
  }
  return refused;
}
