// A global of browsers and of Node alike.
declare const console: { warn(line: string): void }

/** In Node this writes to stderr, and ignores a stderr that is closed. */
export function warnOnConsole(line: string): void {
  console.warn(line)
}
