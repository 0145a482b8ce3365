// Runs `gantry store export` and `gantry store import`.

import { createWriteStream, existsSync, openSync, statSync } from 'node:fs';
import { finished } from 'node:stream/promises';
import { countOf, countText } from '../../common/index.ts';
import { MemoryFileSystem, nodeFileSystem } from '../../io/index.ts';
import type { StoredMessage } from '../../message/index.ts';
import {
  exportedMessages,
  type Imported,
  importMessages,
  linesSource,
  type MessageSource,
  type Progress,
  type Selection,
  StoreDirectory,
  storeSource,
} from '../../offline/index.ts';
import { CommandFailure, print, printJson, safeText, table } from '../../server/terminal/index.ts';
import { makeStoreDirectory } from '../../store/index.ts';
import { jsonLine } from './message-text.ts';
import {
  givenSettings,
  openDirectory,
  openStore,
  requireEmpty,
  requireOutside,
  type StoreOptions,
  withLock,
  withProgress,
} from './open.ts';
import { DRY_RUN, FaultNotes, LineWriter, printEach, printJournal } from './output.ts';

interface ImportOptions extends StoreOptions {
  yes?: boolean;
}

export async function exportStore(
  directory: string,
  options: StoreOptions & Selection & { to?: string; toStore?: string },
): Promise<void> {
  const store = await openStore(directory, options);
  const { to, toStore, storePathCommitLog: _ofSource, readOnlyCommitLogStorePaths: _readOnly, ...rest } = options;
  const faults = new FaultNotes();
  for (const path of [to, toStore]) if (path !== undefined) requireOutside(store, path);
  if (toStore === undefined) {
    const messages = await withProgress('exporting', (progress) =>
      writeLines(exportedMessages(store, options, { onFault: faults.add, progress }), to),
    );
    if (to !== undefined && options.json) printJson({ messages, file: to });
    else process.stderr.write(`Exported ${countOf(messages, 'record')}.\n`);
  } else {
    requireEmpty(toStore);
    await copyInto(toStore, { ...rest, yes: true }, (progress) =>
      storeSource(store, options, { onFault: faults.add, progress }),
    );
  }
  faults.end(store);
}

async function writeLines(messages: Iterable<StoredMessage>, path: string | undefined): Promise<number> {
  if (path === undefined) return await new LineWriter().writeAll(messages, jsonLine);
  if (existsSync(path)) throw new CommandFailure(`${path} exists; choose a new file`);
  const file = createWriteStream(path, { fd: openSync(path, 'wx', 0o640), flush: true });
  const written = new LineWriter(file).writeAll(messages, jsonLine).finally(() => file.end());
  const [count] = await Promise.all([written, finished(file)]);
  return count;
}

export async function importStore(directory: string, source: string, options: ImportOptions): Promise<void> {
  const stat = statSync(source, { throwIfNoEntry: false });
  if (stat?.isFile()) {
    return await copyInto(directory, options, (progress) => linesSource(nodeFileSystem, source, Date.now(), progress));
  }
  if (!stat?.isDirectory()) throw new CommandFailure(`${source} is neither a file nor a store`);
  const from = await openStore(source, {});
  requireOutside(from, directory);
  const faults = new FaultNotes();
  await copyInto(directory, options, (progress) => storeSource(from, {}, { onFault: faults.add, progress }));
  faults.end(from);
}

async function copyInto(
  directory: string,
  options: ImportOptions,
  sourceOf: (progress: Progress) => MessageSource,
): Promise<void> {
  const { yes: write = false } = options;
  const imported = await withLock(await openTarget(directory, options), write, (store) =>
    withProgress('copying', (progress) => importMessages(store, sourceOf(progress), write, progress)),
  );
  if (options.json) return printJson({ ...imported, written: write });
  if (imported.messages > 0) print(queueTable(imported));
  printEach('note', imported.notes, 'yellow');
  print(safeText(`${write ? 'Copied' : 'To copy:'} ${countOf(imported.messages, 'message')} into ${directory}.`));
  if (imported.journal !== undefined) printJournal(imported.journal);
  if (!write) print(DRY_RUN);
}

async function openTarget(directory: string, options: ImportOptions): Promise<StoreDirectory> {
  const given = await givenSettings(directory, options);
  if (options.yes) makeStoreDirectory(nodeFileSystem, { ...given, storePathRootDir: directory });
  else if (!existsSync(directory)) {
    return new StoreDirectory(new MemoryFileSystem({ directories: ['/new'] }), '/new', given);
  }
  const store = await openDirectory(directory, options);
  if (!store.looksLikeStore) requireEmpty(directory);
  return store;
}

function queueTable({ queues }: Imported): string {
  const rows = queues.toSorted((a, b) => a.topic.localeCompare(b.topic) || a.queueId - b.queueId);
  return table(rows, [
    { title: 'TOPIC', text: ({ topic }) => topic },
    { title: 'QUEUE', text: ({ queueId }) => String(queueId), right: true },
    { title: 'FIRST OFFSET', text: ({ from }) => String(from), right: true },
    { title: 'MESSAGES', text: ({ from, to }) => countText(to - from), right: true },
  ]);
}
