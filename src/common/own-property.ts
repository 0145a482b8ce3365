// An object that is filled from a peer's bytes may get a field called `__proto__`. That must be a field like any other.

const PROTO = '__proto__';

/** Sets an own property, even one named `__proto__`, which a plain assignment would take as the object's prototype. */
export function setOwn(object: Record<string, unknown>, key: string, value: unknown): void {
  if (key === PROTO) {
    Object.defineProperty(object, key, { value, enumerable: true, configurable: true, writable: true });
  } else {
    object[key] = value;
  }
}
