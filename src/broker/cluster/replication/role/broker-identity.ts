// Keeps the id that a controller has given this store, in the file brokerIdentity (docs/formats/store-files.md).
// The request for an id is saved before it is sent, so that a crash in between neither loses an id nor takes a second
// one.

import { GantryError } from '../../../../common/index.ts';
import { StateFile } from '../../../../io/index.ts';
import { RequestCode, ResponseCode } from '../../../../remoting/index.ts';
import { refused } from '../../../base/name-servers.ts';
import type { ControllerClient } from './controller-client.ts';
import type { Member } from './member.ts';

type Dependencies = Pick<Member, 'config' | 'fs' | 'peerClock' | 'store' | 'brokerAddress'>;

interface SavedIdentity {
  readonly id: number;
  readonly checkCode: string;
}

export class BrokerIdentityFile {
  readonly #deps: Dependencies;
  readonly #file: StateFile;
  readonly #pendingFile: StateFile;
  #id: number | undefined;
  #spec: SavedIdentity | undefined;

  /** @throws GantryError CONFIG_FILE if a file is damaged or names another group. */
  constructor(deps: Dependencies) {
    this.#deps = deps;
    const path = deps.config.storePathBrokerIdentity || `${deps.store.config.storePathRootDir}/brokerIdentity`;
    this.#file = new StateFile(deps.fs, path, 'never');
    this.#pendingFile = new StateFile(deps.fs, `${path}-temp`, 'never');
    this.#id = this.#read(this.#file)?.id;
    if (this.#id === undefined) this.#spec = this.#read(this.#pendingFile);
  }

  /** Returns the saved id, or a new one. @throws GantryError if the controller assigns none; try again later. */
  async obtain(controller: Pick<ControllerClient, 'ask' | 'invoke'>): Promise<number> {
    if (this.#id !== undefined) return this.#id;
    const { brokerAddress, peerClock } = this.#deps;
    if (this.#spec === undefined) {
      const id = Number((await controller.ask(RequestCode.CONTROLLER_GET_NEXT_BROKER_ID)).ext['nextBrokerId']);
      if (!Number.isSafeInteger(id) || id < 1) throw new GantryError('RESPONSE', 'it names no valid nextBrokerId');
      const checkCode = `${brokerAddress};${peerClock.now()}`;
      this.#pendingFile.save(`${this.#group}#${id}#${checkCode}`);
      this.#spec = { id, checkCode };
    }
    const { id, checkCode } = this.#spec;
    const header = { appliedBrokerId: id, registerCheckCode: checkCode };
    const response = await controller.invoke(RequestCode.CONTROLLER_APPLY_BROKER_ID, header);
    if (response.code === ResponseCode.CONTROLLER_BROKER_ID_INVALID) this.#dropPending();
    if (response.code !== ResponseCode.SUCCESS) throw refused(response, `the id ${id} is refused: `);
    this.#file.save(`${this.#group}#${id}`);
    this.#id = id;
    this.#dropPending();
    return id;
  }

  get #group(): string {
    return `${this.#deps.config.brokerClusterName}#${this.#deps.config.brokerName}`;
  }

  #read(file: StateFile): SavedIdentity | undefined {
    const text = file.load(String, () => {})?.trim() ?? '';
    if (text === '') return undefined;
    const [, group, id, checkCode = ''] = /^([^#]+#[^#]+)#([1-9]\d{0,14})(?:#(.+))?$/.exec(text) ?? [];
    if (group === this.#group) return { id: Number(id), checkCode };
    throw new GantryError(
      'CONFIG_FILE',
      `${file.path} holds ${JSON.stringify(text.slice(0, 100))}, and ${this.#group}#ID is expected: ` +
        'correct brokerClusterName and brokerName, or remove the file to join as a new replica',
    );
  }

  #dropPending(): void {
    this.#spec = undefined;
    this.#pendingFile.remove();
  }
}
