// A started client must keep the process alive even while it has no connection. The clock's timers do not do that, but
// an open message port does.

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
