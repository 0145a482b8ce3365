// A started client must keep the process alive also while it has no connection.
// Timers of the clock do not do that; an open port does.

export class KeepAlive {
  readonly #channel = new MessageChannel();

  constructor() {
    this.#channel.port1.on('message', () => {});
  }

  /** Lets the process end. It may be called twice. */
  release(): void {
    this.#channel.port1.close();
  }
}
