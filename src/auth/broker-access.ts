// Sets up a broker's access control from its settings and its files.

import { dirname } from 'node:path';
import type { Settings } from '../common/config/index.ts';
import { GantryError } from '../common/index.ts';
import type { DiskDependencies } from '../io/index.ts';
import type { RemotingServer } from '../remoting/index.ts';
import { AccessControl } from './access-control.ts';
import { Account } from './account.ts';
import { registerAccountAdmin, warnOfInnerUser } from './account-admin.ts';
import { AccountStore } from './account-store.ts';
import { credentialsIn, hasOldSwitch, innerCredentials } from './auth-config.ts';
import type { FileUserTable } from './file-users.ts';
import { RemotingGuard } from './remoting-guard.ts';
import type { SecurityPolicy } from './security-policy.ts';

export interface BrokerAccessOptions extends DiskDependencies {
  readonly settings: Settings | undefined;
  readonly policy: SecurityPolicy;
  readonly cluster: string;
  /** The store's folder `config`. */
  readonly folder: string;
  /** Returns the users that a request has ever changed or deleted. No file brings those back. */
  readonly decidedUsers: () => Iterable<string>;
  /** Loads the table that remembers what plain_acl.yml has said. */
  readonly fileUserTable: () => FileUserTable;
  /** Takes the handlers that manage users and ACLs. The default is the server. */
  readonly registry: Pick<RemotingServer, 'register'>;
}

/**
 * Loads users and ACLs, and guards the server. It must be called before the server listens.
 * @throws GantryError CONFIG_FILE, CONFIG_VALUE or CONFIG_UNSUPPORTED
 */
export async function protectBroker(server: RemotingServer, options: BrokerAccessOptions): Promise<AccessControl> {
  const { cluster, logger, settings } = options;
  const { auth: config, inner } = options.policy;
  const { authentication, authorization } = config;
  const store = settings && (await openAccounts(settings, config.enabled, options));
  const access = new AccessControl(config, store ?? new Map(), options);
  if (authorization.enabled && !authentication.enabled) {
    logger.warn('clients can claim to be any user, because passwords are not checked: set authenticationEnabled=true');
  }
  if (store !== undefined && authorization.enabled && !authorization.isGiven) authorizeFromFirstRule(access, store);
  if (access.enabled) server.setGuard(new RemotingGuard(access, cluster));
  const innerAccount = inner && store?.get(inner.accessKey);
  if (inner !== undefined && innerAccount !== undefined) warnOfInnerUser(innerAccount.user, inner, logger);
  registerAccountAdmin(options.registry, access, store, inner);
  return access;
}

/**
 * With authentication alone, RocketMQ lets every user do everything, so such a cluster has no rules, and authorization
 * would refuse all its clients. The implied authorization therefore waits until somebody has a rule.
 */
function authorizeFromFirstRule(access: AccessControl, store: AccountStore): void {
  if (store.list().some(({ entries }) => entries.length > 0)) return;
  const { config } = access;
  access.config = { ...config, authorization: { ...config.authorization, enabled: false } };
  store.whenChanged((username) => {
    if (access.config === config || !store.get(username)?.entries.length) return;
    access.config = config;
    access.logger.warn('the first rule has turned authorization on: users may now do only what their rules allow');
  });
}

/** @throws GantryError CONFIG_FILE or CONFIG_VALUE */
export async function openAccounts(
  settings: Settings,
  enabled: boolean,
  options: Pick<BrokerAccessOptions, 'decidedUsers' | 'fileUserTable' | 'folder' | 'fs' | 'logger'>,
): Promise<AccountStore | undefined> {
  const { decidedUsers, folder, fs, logger } = options;
  const migrates = settings.value('migrateAuthFromV1Enabled') === true || hasOldSwitch(settings);
  // A broker may keep users without checking them. Its proxies may need them, or an operator may create them before
  // turning access control on.
  if (!enabled && !migrates && settings.text('authenticationMetadataProvider') === undefined) return undefined;
  const store = new AccountStore(fs, folder);
  // A store without any user, as after a restore without them, is seeded again.
  const isSeed = store.list().length === 0;
  const decided = isSeed ? [] : decidedUsers();
  for (const username of decided) if (store.get(username) === undefined) store.deletedAtStart.add(username);
  const first = [credentialsIn(settings, 'initAuthenticationUser', 'username', 'password'), innerCredentials(settings)];
  for (const { accessKey: username, secretKey: password } of first.filter((user) => user !== undefined)) {
    store.fromSettings.add(username);
    if (store.get(username) !== undefined) continue;
    if (store.deletedAtStart.has(username)) {
      logger.info(`the settings name the user ${username}, who was deleted and is not created again`);
      continue;
    }
    store.put(new Account({ username, password, userType: 'Super', userStatus: 'enable' }, []));
  }
  if (migrates) {
    const { FileUsers } = await import('./file-users.ts');
    const file = { folder: plainAclFolder(settings), isOnlySource: hasOldSwitch(settings) };
    store.fromFile = new FileUsers({ ...file, decidedUsers, fs, logger, store, table: options.fileUserTable() });
    store.fromFile.apply(isSeed);
  }
  if (enabled && store.list().length === 0) {
    const advice = migrates
      ? `put plain_acl.yml into ${plainAclFolder(settings)}, or set gantryPlainAclDir`
      : 'set initAuthenticationUser={"username":"NAME","password":"PASSWORD"}';
    throw new GantryError('CONFIG_VALUE', `access control is on, but there is no user in ${folder}/users: ${advice}`);
  }
  return store;
}

function plainAclFolder(settings: Settings): string {
  const home = process.env['ROCKETMQ_HOME'];
  return settings.text('gantryPlainAclDir') ?? (home ? `${home}/conf` : dirname(settings.file?.path ?? '.'));
}
