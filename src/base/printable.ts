/**
 * Makes text from outside safe to show. Control characters other than line feeds and tabs, bidi controls and Unicode's line and
 * paragraph separators become \uxxxx, so that they cannot move the cursor, give commands or reorder what is around them.
 */
export function printable(text: string): string {
  return text.replace(/[^\P{Cc}\n\t]|[\p{Zl}\p{Zp}\p{Bidi_Control}]/gu, escaped)
}

/** The same for text that must stay on one line, such as a name in a table: line feeds and tabs are escaped too. */
export function printableLine(text: string): string {
  return text.replace(/[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]/gu, escaped)
}

function escaped(control: string): string {
  return `\\u${control.charCodeAt(0).toString(16).padStart(4, '0')}`
}
