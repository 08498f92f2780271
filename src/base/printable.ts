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
