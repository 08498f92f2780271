/** Splits a list at commas and whitespace, and drops empty entries. */
export function splitList(text: string): readonly string[] {
  return text.split(/[\s,]+/).filter((entry) => entry !== '')
}
