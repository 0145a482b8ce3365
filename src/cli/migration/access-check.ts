// Loads the users as a start would, with those of plain_acl.yml, and reports what that start would refuse or warn of.
// The users go into a copy of their folders in memory.

import { authConfigOf, openAccounts } from '../../auth/index.ts';
import { fileUserTable, versionedUsers } from '../../broker/index.ts';
import type { Settings } from '../../common/config/index.ts';
import { CollectingLogger, errorText, GantryError, onlyLogging, systemClock } from '../../common/index.ts';
import { type FileSystem, MemoryFileSystem, nodeFileSystem, readWhole, writeWhole } from '../../io/index.ts';
import type { Remark } from '../findings.ts';

const ADVICE = 'See docs/operate/security.md. Clients without a valid user and signature are refused.';

export async function checkAccess(root: string, settings: Settings | undefined): Promise<Remark[]> {
  if (settings === undefined) return [];
  const folder = `${root}/config`;
  const logger = new CollectingLogger();
  const remark = (severity: Remark['severity'], text: string): Remark => {
    return { id: 'access-control', severity, text: `${text}.`, advice: ADVICE };
  };
  const errors: Remark[] = [];
  try {
    const { enabled } = authConfigOf(settings);
    const deps = { ...onlyLogging(logger), clock: systemClock, fs: withCopyInMemory(folder) };
    await openAccounts(settings, enabled, {
      ...deps,
      folder,
      decidedUsers: () => versionedUsers(deps, root),
      fileUserTable: () => fileUserTable(deps, root),
    });
  } catch (error) {
    if (!(error instanceof GantryError)) throw error;
    errors.push(remark('error', `A start is refused: ${errorText(error)}`));
  }
  return [...errors, ...logger.texts('warn').map((text) => remark('warning', text))];
}

/** Returns a disk on which only plain_acl.yml and its like come from the real one. */
function withCopyInMemory(folder: string): FileSystem {
  const real = nodeFileSystem;
  const memory = new MemoryFileSystem({ clock: systemClock, directories: ['/store/config'] });
  const isOfStore = (path: unknown): path is string =>
    typeof path === 'string' &&
    (path === folder || /^\/(users|acls|gantryFileUsers)(\/|\.|$)/.test(path.replace(folder, '')));
  const inMemory = (path: unknown): unknown => (isOfStore(path) ? path.replace(folder, '/store/config') : path);
  for (const name of ['users', 'acls'].filter((one) => real.stat(`${folder}/${one}`)?.isDirectory)) {
    memory.makeDirectory(`/store/config/${name}`);
    for (const file of real.list(`${folder}/${name}`)) {
      const bytes = real.stat(`${folder}/${name}/${file}`)?.isDirectory
        ? undefined
        : readWhole(real, `${folder}/${name}/${file}`);
      if (bytes !== undefined) writeWhole(memory, `/store/config/${name}/${file}`, bytes, false);
    }
  }
  const said = readWhole(real, `${folder}/gantryFileUsers.json`);
  if (said !== undefined) writeWhole(memory, '/store/config/gantryFileUsers.json', said, false);
  return new Proxy(memory, {
    get(_, name) {
      const member = Reflect.get(memory, name);
      if (typeof member !== 'function') return member;
      const isRead = (mode: unknown): boolean =>
        name === 'stat' || name === 'list' || (name === 'open' && mode === 'read');
      return (...args: unknown[]) =>
        isRead(args[1]) && !isOfStore(args[0])
          ? Reflect.get(real, name).apply(real, args)
          : member.apply(memory, args.map(inMemory));
    },
  });
}
