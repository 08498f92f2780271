/** Quotes a word for a suggested command. Group names come from untrusted clients, and users paste these commands into a shell. */
export function shellQuote(text: string): string {
  return /^[\w./:-]+$/.test(text)
    ? text
    : `'${text.replaceAll(/['\\]/g, "'\\$&'").replaceAll(/[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]/gu, '?')}'`
}
