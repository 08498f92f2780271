/** Splits at commas and whitespace. */
export function splitList(text: string): readonly string[] {
  return text.split(/[\s,]+/).filter((entry) => entry !== '')
}
