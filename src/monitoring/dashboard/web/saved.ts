// Saves values in the browser. If the browser forbids that, they last until the page is loaded again.

type Key = 'token' | 'language' | 'theme';

const fallback = new Map<Key, string>();

export function saved(key: Key): string {
  try {
    return fallback.get(key) ?? localStorage.getItem(`gantry.${key}`) ?? '';
  } catch {
    return '';
  }
}

export function save(key: Key, value: string): void {
  try {
    localStorage.setItem(`gantry.${key}`, value);
  } catch {
    fallback.set(key, value);
  }
}
