// Finds and reports topics whose names the disk cannot hold or tell apart (topic-folders.ts).

import { type Findings, listText } from '../../../common/index.ts';
import type { FileSystem } from '../../../io/index.ts';
import { TopicFolders } from './topic-folders.ts';

const QUEUE_FOLDERS = ['consumequeue', 'batchconsumequeue'];
const MAX_NAMES_SHOWN = 10;

/** A folder that may hold the units of two topics. */
export interface SharedFolder {
  /** The folder under the store's root that contains the topic folders. */
  readonly kind: string;
  /** The topic whose name the folder has, and the other one. */
  readonly owner: string;
  readonly topic: string;
}

/**
 * Returns the folders that may be shared by two topics: the one whose name the folder has, and one of `topics` whose
 * name differs only in case. That is possible if the second topic has no folder with an escaped name. With `afterJava`
 * it is always possible, because a Java broker does not use escaped names.
 */
export function sharedFolders(
  fs: FileSystem,
  root: string,
  topics: Iterable<string>,
  afterJava: boolean,
): SharedFolder[] {
  if (!(fs instanceof TopicFolders) || !fs.rules.ignoresCase) return [];
  const names = [...topics];
  return QUEUE_FOLDERS.flatMap((kind) => {
    const escaped = fs.escapedIn(`${root}/${kind}`);
    const suspects = afterJava ? [...names, ...escaped] : names.filter((topic) => !escaped.has(topic));
    return [...new Set(suspects)].flatMap((topic) => {
      const owner = fs.ownerIn(`${root}/${kind}`, topic);
      return owner === undefined || !fs.stat(`${root}/${kind}/${owner}`)?.isDirectory ? [] : [{ kind, owner, topic }];
    });
  });
}

export function sharingText({ owner, topic }: SharedFolder): string {
  return `the topics ${owner} and ${topic} have shared a folder, because the disk cannot tell their names apart`;
}

/** Keeps a finding raised for as long as there are topics whose queues a Java broker would not find. */
export function reportNames(fs: FileSystem, root: string, findings: Findings): void {
  if (!(fs instanceof TopicFolders)) return;
  const id = 'names-unfit-for-disk';
  fs.watchEscaped(() => {
    const topics = QUEUE_FOLDERS.flatMap((kind) => [...fs.escapedIn(`${root}/${kind}`)]);
    if (topics.length === 0) return findings.clear(id);
    findings.raise({
      id,
      severity: 'note',
      text:
        "The store's file system does not allow these topic names, or cannot tell them from other " +
        `names: ${listText(topics, MAX_NAMES_SHOWN)}. Gantry keeps their queues in folders with ` +
        'escaped names, where a Java broker would not find them.',
      advice:
        'Before a Java broker starts on this store, move the messages of these ' +
        'topics to other topics, and delete these topics.',
    });
  });
}
