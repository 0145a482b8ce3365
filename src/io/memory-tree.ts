// Holds the in-memory disk's directory tree: the visible names, and the name changes that are not synced yet.

import { type Clock, GantryError, type Random, sumBy } from '../common/index.ts';
import {
  DirectoryNode,
  FileNode,
  keepSomeNames,
  type MemoryNode,
  type NameChange,
  settleNames,
} from './memory-node.ts';
import { foldName, type NameRules, whyForbidden } from './name-rules.ts';

export class MemoryTree {
  readonly rules: NameRules;
  readonly #clock: Clock;
  #root: DirectoryNode;
  #changes: NameChange[] = [];

  constructor(clock: Clock, rules: NameRules, root: DirectoryNode = new DirectoryNode(clock.now())) {
    this.rules = rules;
    this.#clock = clock;
    this.#root = root;
  }

  find(path: string): MemoryNode | undefined {
    let node: MemoryNode | undefined = this.#root;
    for (const name of split(path)) {
      if (!(node instanceof DirectoryNode)) return undefined;
      node = node.seen.get(this.#spelling(node, name));
    }
    return node;
  }

  /**
   * Returns the spelling under which a folder stores `name`. A disk that ignores case keeps the spelling with which a
   * file was made.
   */
  #spelling(directory: DirectoryNode, name: string): string {
    if (!this.rules.ignoresCase || directory.seen.has(name)) return name;
    const folded = foldName(this.rules, name);
    return [...directory.seen.keys()].find((other) => foldName(this.rules, other) === folded) ?? name;
  }

  /** Returns the parent folder of a path, and the entry's name in that folder. @throws GantryError IO. */
  place(path: string, action: string): { directory: DirectoryNode; name: string } {
    const names = split(path);
    const name = names.pop();
    if (name === undefined) throw ioError(action, path, 'EBUSY');
    const directory = this.find(names.join('/'));
    if (!(directory instanceof DirectoryNode)) throw ioError(action, path, 'ENOENT');
    if (whyForbidden(this.rules, name) !== undefined) throw ioError(action, path, 'EINVAL');
    return { directory, name: this.#spelling(directory, name) };
  }

  change(change: NameChange): void {
    for (const { directory, name, node } of change) {
      if (node === undefined) directory.seen.delete(name);
      else directory.seen.set(name, node);
      directory.modifiedMs = this.#clock.now();
    }
    this.#changes.push(change);
  }

  create(path: string): FileNode {
    const node = new FileNode(this.#clock.now());
    this.change([{ ...this.place(path, 'create'), node }]);
    return node;
  }

  makeDirectory(path: string): void {
    let directory = this.#root;
    for (const name of split(path)) {
      if (whyForbidden(this.rules, name) !== undefined) throw ioError('create the directory', path, 'EINVAL');
      let next = directory.seen.get(this.#spelling(directory, name));
      if (next instanceof FileNode) throw ioError('create the directory', path, 'ENOTDIR');
      if (next === undefined) {
        next = new DirectoryNode(this.#clock.now());
        this.change([{ directory, name, node: next }]);
      }
      directory = next;
    }
  }

  /** Removes a name. For a folder, the names below it are removed first, one by one. */
  remove(path: string): void {
    const node = this.find(path);
    if (node instanceof DirectoryNode) this.#empty(node);
    this.change([{ ...this.place(path, 'remove'), node: undefined }]);
  }

  #empty(directory: DirectoryNode): void {
    for (const [name, node] of [...directory.seen]) {
      if (node instanceof DirectoryNode) this.#empty(node);
      this.change([{ directory, name, node: undefined }]);
    }
  }

  /** Returns the changes that are not durable yet. */
  get changes(): readonly NameChange[] {
    return this.#changes;
  }

  /** Makes the changes in a folder durable: all, or those of `covered`. */
  settleDirectory(directory: DirectoryNode, covered?: ReadonlySet<NameChange>): void {
    this.#changes = this.#changes.filter((change) => {
      if (covered !== undefined && !covered.has(change)) return true;
      if (!change.some((part) => part.directory === directory)) return true;
      settleNames(change);
      return false;
    });
  }

  /** Makes everything durable, content too. */
  settle(): void {
    for (const change of this.#changes) settleNames(change);
    this.#changes = [];
    for (const file of filesBelow(this.#root)) file.settle(file.order);
  }

  /** Lets the seed decide which unsynced changes survive. */
  powerCut(random: Random, unit?: number): void {
    keepSomeNames(this.#changes, random);
    this.#changes = [];
    const walk = (directory: DirectoryNode): void => {
      directory.seen = new Map(directory.durable);
      for (const node of directory.seen.values()) {
        if (node instanceof DirectoryNode) walk(node);
        else node.powerCut(random, unit);
      }
    };
    walk(this.#root);
  }

  /** Returns an independent copy of the tree, with all content durable. */
  clone(clock: Clock, rules: NameRules): MemoryTree {
    return new MemoryTree(clock, rules, this.#root.clone());
  }

  get usedPages(): number {
    return sumBy(filesBelow(this.#root), (file) => file.seen.pageCount);
  }
}

function filesBelow(directory: DirectoryNode): FileNode[] {
  return [...directory.seen.values()].flatMap((node) => (node instanceof DirectoryNode ? filesBelow(node) : node));
}

export function ioError(action: string, path: string, reason: string): GantryError {
  return new GantryError('IO', `cannot ${action} ${path}: ${reason}`);
}

function split(path: string): string[] {
  return path.split('/').filter((name) => name !== '' && name !== '.');
}
