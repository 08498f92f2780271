declare const console: { warn(line: string): void }

/** In Node this writes to stderr, and does not throw if stderr is closed. */
export function warnOnConsole(line: string): void {
  console.warn(line)
}
