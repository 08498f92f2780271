// What Windows refuses and POSIX allows, for the in-memory file system. These are the rules of Node 20, in which a removed file
// keeps its name until it is closed (docs/internals/platforms.md). Nothing is retried here, so a test sees every conflict.
import { baseNameOf, directoryOf, posixError } from './file-system.ts'

/** Device names, characters that NTFS refuses, and endings that Explorer cannot handle. */
const RESERVED_NAME = /^(con|prn|aux|nul|com\d|lpt\d)(\.|$)|[<>:"\\|?*\p{Cc}]|[. ]$/iu

interface OpenFile {
  path: string
  isDeletePending: boolean
}

export class WindowsRules {
  readonly #openFiles = new Set<OpenFile>()

  /** @returns the function to call when the handle is closed. */
  onOpen(path: string): () => void {
    const file: OpenFile = { path, isDeletePending: false }
    this.#openFiles.add(file)
    return () => this.#openFiles.delete(file)
  }

  onRemove(path: string): void {
    for (const file of this.#openAt(path)) file.isDeletePending = true
  }

  /** Throws if the rename is refused. An open file may be renamed, but not replaced, and it pins the directories above it. */
  onRename(path: string, target: { readonly path: string; readonly isDirectory: boolean }): void {
    if (target.isDirectory) throw windowsRefusal(target.path, 'a directory cannot be replaced')
    if (this.#openAt(target.path).length > 0)
      throw windowsRefusal(target.path, 'an open file cannot be replaced')
    for (const file of this.#openFiles)
      if (isBelow(file.path, path))
        throw windowsRefusal(file.path, 'the directory of an open file cannot be renamed')
    for (const file of this.#openAt(path)) file.path = target.path
  }

  /** The removed files of a directory that are still open, and so still listed. */
  pendingNamesIn(directory: string): readonly string[] {
    const pending = [...this.#openFiles].filter(
      ({ path, isDeletePending }) =>
        isDeletePending && directoryOf(path) === directory.replace(/(?<=.)\/$/, ''),
    )
    return [...new Set(pending.map(({ path }) => baseNameOf(path)))]
  }

  isDeletePending(path: string): boolean {
    return this.#openAt(path).some(({ isDeletePending }) => isDeletePending)
  }

  checkNotPending(path: string): void {
    if (this.isDeletePending(path)) throw windowsRefusal(path, 'the file was removed, but is still open')
  }

  /** Stricter than Windows and macOS, which would silently use the sibling whose name differs only in case. */
  checkNewName(name: string, siblings: Iterable<string>): void {
    if (RESERVED_NAME.test(name)) throw windowsRefusal(name, 'the name is reserved')
    const folded = name.toLowerCase()
    for (const sibling of siblings)
      if (sibling !== name && sibling.toLowerCase() === folded)
        throw windowsRefusal(name, `the name differs from ${sibling} only in case`)
  }

  #openAt(path: string): OpenFile[] {
    return [...this.#openFiles].filter((file) => file.path === path)
  }
}

export function windowsRefusal(path: string, rule: string): Error {
  return posixError('EPERM', `${path}: on Windows, ${rule}`)
}

function isBelow(path: string, directory: string): boolean {
  return path.startsWith(directory) && /^[/\\]/.test(path.slice(directory.length))
}
