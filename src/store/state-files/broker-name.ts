// A store remembers the name of its broker. Routes, queues and the backup depend on that name, so it must not follow a
// host name that changes, as that of a container does.

import { attempt, errorText, type Logger } from '../../common/index.ts';
import { type FileSystem, readWhole, StateFile } from '../../io/index.ts';
import { SYNC_BROKER_MEMBER_PREFIX } from '../../protocol/index.ts';

const pathIn = (root: string): string => `${root}/gantry/broker-name`;

/** A store that cannot be read is refused later, with the reason. */
function textOf(fs: FileSystem, path: string): string {
  return Buffer.from(attempt(() => readWhole(fs, path)) ?? []).toString();
}

/** Returns the name under which the store was last served. */
export function savedBrokerName(fs: FileSystem, root: string): string | undefined {
  return /^(\P{Cc}+)\r?\n$/u.exec(textOf(fs, pathIn(root)))?.[1];
}

/**
 * A restored store has no saved name, and neither has one of RocketMQ or of an earlier release. But each name has left
 * a system topic, so a store that has had only one name still knows it.
 */
export function brokerNameInTopics(fs: FileSystem, root: string): string | undefined {
  const pattern = new RegExp(`(?<="${SYNC_BROKER_MEMBER_PREFIX})[^"\\\\]+(?=")`, 'g');
  const [name, other] = new Set(textOf(fs, `${root}/config/topics.json`).match(pattern));
  return other === undefined ? name : undefined;
}

/** A failure is only logged, because a broker must start on a full disk. */
export function saveBrokerName(fs: FileSystem, root: string, name: string, logger: Logger): void {
  // A disk without a lock ends with its process, and so never meets another host.
  if (fs.lock === undefined || savedBrokerName(fs, root) === name) return;
  try {
    new StateFile(fs, pathIn(root), 'never').save(`${name}\n`);
  } catch (error) {
    logger.warn(`the store cannot remember its broker's name, so set brokerName=${name}: ${errorText(error)}`);
  }
}
