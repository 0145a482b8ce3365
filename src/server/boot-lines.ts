// Under RocketMQ's command names, a server that is ready also says so in the words for which scripts wait.

import { appendFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { attempt } from '../common/index.ts';
import { makeDirectorySync } from '../io/index.ts';
import type { ServerFacts } from './banner.ts';

const SUCCESS = 'boot success. serializeType=JSON';

export function bootLines({ broker, controller, grpc, namesrv, namesrvHost }: ServerFacts): string {
  const lines: string[] = [];
  if (namesrv !== undefined) {
    lines.push(`The Name Server ${SUCCESS}, address ${namesrvHost}:${namesrv.split(':').at(-1)}`);
  }
  if (controller !== undefined) {
    lines.push(`The ${namesrv === undefined ? 'Controller Server' : 'ControllerManager'} ${SUCCESS}`);
  }
  if (broker !== undefined) {
    const names = broker.namesrvAddrs.length === 0 ? '' : ` and name server is ${broker.namesrvAddrs.join(';')}`;
    lines.push(`The broker[${broker.name}, ${broker.advertised}] ${SUCCESS}${names}`);
  }
  if (grpc !== undefined) lines.push(`${new Date().toISOString()} rocketmq-proxy startup successfully`);
  return lines.map((line) => `${line}\n`).join('');
}

/** RocketMQ's guide and many health checks look for those words in its log files. A read-only home is no failure. */
export function noteBootInLogFiles(facts: ServerFacts): void {
  const folder = `${homedir()}/logs/rocketmqlogs`;
  const text = `${new Date().toISOString()} This is Gantry ${facts.version}, which logs to stderr.\n${bootLines(facts)}`;
  const { broker, controller, grpc: proxy, namesrv } = facts;
  attempt(() => makeDirectorySync(folder));
  for (const [name, server] of Object.entries({ broker, controller, namesrv, proxy })) {
    if (server !== undefined) attempt(() => appendFileSync(`${folder}/${name}.log`, text));
  }
}
