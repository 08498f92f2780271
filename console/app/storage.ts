// Web Storage access that ignores errors: browsers that block site data throw on every access.

type StorageArea = 'localStorage' | 'sessionStorage'

export function readStored(area: StorageArea, name: string): string | null {
  try {
    return window[area].getItem(`vltava.${name}`)
  } catch {
    return null
  }
}

/** @param value null removes the item */
export function store(area: StorageArea, name: string, value: string | null): void {
  try {
    if (value === null) window[area].removeItem(`vltava.${name}`)
    else window[area].setItem(`vltava.${name}`, value)
  } catch {
    // Storage is blocked, so the value is lost on reload.
  }
}
