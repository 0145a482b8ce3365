// Keeps the users' passwords out of the bucket if gantryBucketSecretsKeyFile is set, and says so if it is not.

import type { TableSource } from '../../../../bucket/backup/index.ts';
import { SEALED, SecretsKey, USERS } from '../../../../bucket/index.ts';
import type { Member } from '../role/member.ts';

type Seal = (tables: Iterable<TableSource>) => Iterable<TableSource>;

/** Reads the key at once, so that a broker does not start with one that it can't use. @throws GantryError CONFIG_VALUE */
export function tableSealer({ config, fs, logger }: Pick<Member, 'config' | 'fs' | 'logger'>): Seal {
  const path = config.gantryBucketSecretsKeyFile;
  const key = path ? new SecretsKey(fs, path) : undefined;
  let hasWarned = false;
  return function* (tables) {
    for (const table of tables) {
      const isSecret = table.name.startsWith(USERS);
      if (isSecret && key === undefined && !hasWarned) {
        hasWarned = true;
        logger.warn("the backup holds the users' passwords in clear text; gantryBucketSecretsKeyFile would seal them");
      }
      const read = async (): Promise<Uint8Array | undefined> => {
        const bytes = await table.read();
        return bytes && key!.seal(table.name, bytes);
      };
      yield isSecret && key !== undefined ? { ...table, name: SEALED + table.name, read } : table;
    }
  };
}
