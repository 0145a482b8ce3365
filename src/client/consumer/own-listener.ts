// Finds out whether a consumer's own listener is awaiting the code that is currently running. `close` needs to know,
// because it waits for all listeners: one that awaits `close` would wait for itself until `closeTimeoutMs` is over.
//
// After an `await`, V8's stack trace lists the async functions that wait for the current one. So each consumer gives
// the function that calls its listener a name of its own, and `close` looks for that name:
//
//   at PushConsumer.close
//   at async handler                  the program's code, which awaits `close`
//   at async gantryListener7F00…      the function that awaits the handler
//
// This costs nothing until `close` is called. An AsyncLocalStorage could not tell a listener that awaits `close` from
// one that only starts it. If the name is cut off by `Error.stackTraceLimit`, `close` waits as it does for any other
// slow listener.

/**
 * Gives a unique name to the async function that calls a listener. Returns a function that looks for that name in the
 * stack trace.
 */
export function markListener(caller: object, id: string): () => Promise<boolean> {
  const name = `gantryListener${id}`;
  Object.defineProperty(caller, 'name', { value: name });
  return async () => {
    // This gives the callers time to reach their `await`. The stack trace then lists only the callers that wait for us.
    await new Promise((resolve) => process.nextTick(resolve));
    return String(new Error().stack).includes(name);
  };
}
