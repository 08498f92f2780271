/** Escapes control characters (except \t and line feed), bidi controls and Unicode line separators for a terminal. */
export function printable(text: string): string {
  return text.replace(/[^\P{Cc}\n\t]|[\p{Zl}\p{Zp}\p{Bidi_Control}]/gu, escapeControlCharacter)
}

/** Like `printable`, but also escapes line feeds and tabs. */
export function printableLine(text: string): string {
  return text.replace(/[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]/gu, escapeControlCharacter)
}

function escapeControlCharacter(control: string): string {
  return `\\u${control.charCodeAt(0).toString(16).padStart(4, '0')}`
}

/** Quotes a word for a suggested command. Group names come from untrusted clients, and users paste these commands into a shell. */
export function shellQuote(text: string): string {
  return /^[\w./:-]+$/.test(text)
    ? text
    : `'${text.replaceAll(/['\\]/g, "'\\$&'").replaceAll(/[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]/gu, '?')}'`
}

/** The last argument of a suggested command. One that begins with "-" would be taken for an option without the "--". */
export function operand(word: string): string {
  return word.startsWith('-') ? `-- ${word}` : word
}

/** Adds options, each with a leading space, to a suggested command. They must come before its "--". */
export function withOptions(command: string, options: string): string {
  const at = command.indexOf(' -- ')
  return at < 0 ? command + options : command.slice(0, at) + options + command.slice(at)
}
