import { type Command, Option } from 'commander';
import type { User } from '../../auth/index.ts';
import { parseJson } from '../../common/index.ts';
import type { Column } from '../../server/terminal/index.ts';
import { CommandFailure, usage } from '../../server/terminal/index.ts';
import { warn } from '../client-side.ts';
import { type Cluster, clusterCommand, onCluster, trueOrFalse } from './cluster-command.ts';
import { askAll, brokersToChange, changeAll, printMerged } from './every-server.ts';
import { command } from './frame.ts';

interface UserOptions {
  super?: boolean;
  enabled?: boolean;
  newPassword?: boolean;
  passwordFile?: string;
}

/**
 * Brokers send passwords to super users. The password is removed as soon as an answer is read, so that no output can
 * contain it.
 */
export type PublicUser = Omit<User, 'password'>;

const PASSWORD_NOTES = `The password is the first line of --password-file, or else the variable GANTRY_PASSWORD. Without
both it is asked for. It travels in clear unless TLS is on.`;

const COLUMNS: ReadonlyArray<Column<PublicUser>> = [
  { title: 'USER', text: (row) => row.username },
  { title: 'TYPE', text: (row) => row.userType.toLowerCase() },
  { title: 'STATE', text: (row) => `${row.userStatus}d` },
];

export function addUsers(program: Command): void {
  const users = command(program, 'users', 'List, create, change and delete the users of masters and slaves.');
  clusterCommand(users, 'list', 'List users, and the brokers that have them.', { examples: ['gantry users'] }).action(
    onCluster(list),
  );
  clusterCommand(users, 'show <user>', 'Print the type and state of a user.', {
    examples: ['gantry users show shop'],
  }).action(onCluster(show));
  userCommand(users, 'create <user>', 'Create a user. It may do nothing until "gantry acl set" allows it.', [
    'gantry users create shop',
    'gantry users create operator --super true --password-file /run/secrets/operator',
  ])
    .alias('add')
    .action(onCluster(create));
  userCommand(users, 'set <user>', 'Change the named settings of a user.', [
    'gantry users set shop --new-password',
    'gantry users set shop --enabled false',
  ])
    .alias('change')
    .option('--new-password', 'change the password; --password-file implies this')
    .option('--enabled <boolean>', 'false refuses all its requests', trueOrFalse)
    .action(onCluster(set));
  clusterCommand(users, 'delete <user>', 'Delete a user with its ACL.', { examples: ['gantry users delete shop'] })
    .alias('remove')
    .action(onCluster(remove));
  clusterCommand(users, 'copy <host:port>', 'Copy users, passwords and ACLs from this broker to others.', {
    notes: 'It takes a super user. Users and entries that only the other brokers have are kept.',
    examples: ['gantry users copy 10.0.0.1:10911 -b broker-c'],
  }).action(onCluster(copy));
}

function userCommand(parent: Command, name: string, description: string, examples: string[]): Command {
  const refusePassword = (): never => {
    usage('a password is not taken from the command line, where others can see it; see --help');
  };
  return clusterCommand(parent, name, description, { notes: PASSWORD_NOTES, examples })
    .option('--super <boolean>', 'whether it may do everything', trueOrFalse)
    .option('--password-file <file>', 'read the password from this file, or with - from stdin')
    .addOption(new Option('-p, --password <value>').hideHelp().argParser(refusePassword));
}

/** Sends a request about users or ACLs. Brokers answer with an empty body if they have found nothing. */
export async function accountJson<T>(
  cluster: Cluster,
  ...request: [address: string, name: `AUTH_${'GET' | 'LIST'}_${'USER' | 'ACL'}`, fields: Record<string, string>]
): Promise<T | undefined> {
  const { body } = await cluster.ask(...request);
  return body.length === 0 ? undefined : (parseJson(body) as T);
}

function withoutPassword({ username, userType, userStatus }: Partial<User>): PublicUser {
  return { username: String(username), userType: userType ?? 'Normal', userStatus: userStatus ?? 'enable' };
}

export async function userAt(cluster: Cluster, address: string, username: string): Promise<PublicUser | undefined> {
  const user = await accountJson<User>(cluster, address, 'AUTH_GET_USER', { username });
  return user && withoutPassword(user);
}

/** Returns the user as each broker has it. @throws CommandFailure if all of them say that they have no such user. */
export async function expectUser(
  cluster: Cluster,
  addresses: readonly string[],
  username: string,
): Promise<PublicUser[]> {
  const { answers, failed } = await askAll(cluster, addresses, (address) => userAt(cluster, address, username));
  const users = answers.flatMap(({ value }) => value ?? []);
  if (failed.length > 0 || users.length > 0) return users;
  throw new CommandFailure(`there is no user ${username}; see "gantry users"`);
}

function isCaller(username: string): boolean {
  return username === process.env['ROCKETMQ_ACCESS_KEY'];
}

/** Callers who take their own rights away cannot undo that, and there may be no other user who can. */
function refuseLockOut(username: string): void {
  if (isCaller(username)) throw new CommandFailure(`${username} would lock itself out; do this as another super user`);
}

/**
 * Brokers keep innerClientAuthenticationCredentials secret, so no command can tell which user they sign their own
 * requests with. That user is a super user, though, so this warns after any super user was deleted, disabled or
 * demoted, or has got a new password.
 */
function warnIfSuper(users: readonly PublicUser[]): void {
  const user = users.find(({ userType }) => userType === 'Super');
  if (user === undefined) return;
  const warning =
    `if brokers or proxies sign their own requests as the super user ${user.username} ` +
    '(innerClientAuthenticationCredentials), those requests are now refused, until the user matches that setting again';
  warn(warning);
}

async function list(cluster: Cluster): Promise<void> {
  const found = await askAll(cluster, await cluster.addresses('broker'), async (address) => {
    const users = (await accountJson<User[]>(cluster, address, 'AUTH_LIST_USER', {})) ?? [];
    return users.map(withoutPassword).sort((a, b) => (a.username < b.username ? -1 : 1));
  });
  printMerged(cluster, found, 'No users yet. "gantry users create NAME" makes one.', COLUMNS);
}

async function show(cluster: Cluster, username: string): Promise<void> {
  const addresses = await cluster.addresses('broker');
  await expectUser(cluster, addresses, username);
  const found = await askAll(cluster, addresses, async (address) => {
    const user = await userAt(cluster, address, username);
    return user === undefined ? [] : [user];
  });
  printMerged(cluster, found, 'The brokers that answered have no such user.', COLUMNS);
}

function saveUser(cluster: Cluster, address: string, how: 'CREATE' | 'UPDATE', user: object & { username: string }) {
  return cluster.ask(address, `AUTH_${how}_USER`, { username: user.username }, { body: JSON.stringify(user) });
}

async function create(cluster: Cluster, username: string, options: UserOptions): Promise<void> {
  const addresses = await brokersToChange(cluster);
  const { readPassword } = await import('../../server/terminal/index.ts');
  const password = await readPassword(username, options.passwordFile);
  const user = { username, password, userType: options.super ? 'Super' : 'Normal', userStatus: 'enable' };
  await changeAll(cluster, addresses, `user ${username} is created`, async (address) => {
    if ((await userAt(cluster, address, username)) === undefined) return saveUser(cluster, address, 'CREATE', user);
    throw new CommandFailure(`the user ${username} exists already; "gantry users set" changes it`);
  });
}

async function set(cluster: Cluster, username: string, options: UserOptions): Promise<void> {
  const hasPassword = options.newPassword === true || options.passwordFile !== undefined;
  if (!hasPassword && options.super === undefined && options.enabled === undefined) {
    usage('name a change: --new-password, --password-file, --super or --enabled');
  }
  if (options.enabled === false || options.super === false) refuseLockOut(username);
  const addresses = await brokersToChange(cluster);
  const before = await expectUser(cluster, addresses, username);
  const { readPassword } = await import('../../server/terminal/index.ts');
  const change = {
    username,
    ...(hasPassword && { password: await readPassword(username, options.passwordFile) }),
    ...(options.super !== undefined && { userType: options.super ? 'Super' : 'Normal' }),
    ...(options.enabled !== undefined && { userStatus: options.enabled ? 'enable' : 'disable' }),
  };
  await changeAll(cluster, addresses, `user ${username} is changed`, (address) =>
    saveUser(cluster, address, 'UPDATE', change),
  );
  if (hasPassword || options.enabled === false || options.super === false) warnIfSuper(before);
}

async function remove(cluster: Cluster, username: string): Promise<void> {
  refuseLockOut(username);
  const addresses = await brokersToChange(cluster);
  const before = await expectUser(cluster, addresses, username);
  await changeAll(cluster, addresses, `user ${username} is deleted`, (address) =>
    cluster.ask(address, 'AUTH_DELETE_USER', { username }),
  );
  warnIfSuper(before);
}

async function copy(cluster: Cluster, source: string): Promise<void> {
  if (!source.includes(':')) usage(`${source} is not host:port`);
  const addresses = (await brokersToChange(cluster)).filter((address) => address !== source);
  if (addresses.length === 0) throw new CommandFailure(`there is no broker to copy to besides ${source}`);
  const users = (await accountJson<User[]>(cluster, source, 'AUTH_LIST_USER', {})) ?? [];
  const acls = (await accountJson<Array<{ subject: string }>>(cluster, source, 'AUTH_LIST_ACL', {})) ?? [];
  if (users.some(({ password }) => !password)) throw new CommandFailure('only a super user can copy passwords');
  // The caller's own user comes last, because a new password would lock the caller out of the remaining requests.
  const own = users.filter(({ username }) => isCaller(username));
  await changeAll(cluster, addresses, `${users.length} users and ${acls.length} ACLs are copied`, async (address) => {
    const save = async (user: User): Promise<void> => {
      const exists = (await userAt(cluster, address, user.username)) !== undefined;
      await saveUser(cluster, address, exists ? 'UPDATE' : 'CREATE', user);
    };
    for (const user of users) if (!own.includes(user)) await save(user);
    for (const acl of acls) {
      await cluster.ask(address, 'AUTH_UPDATE_ACL', { subject: acl.subject }, { body: JSON.stringify(acl) });
    }
    for (const user of own) await save(user);
  });
}
