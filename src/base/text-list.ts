/** Splits a list of values that are separated by commas or whitespace. */
export function splitList(text: string): readonly string[] {
  return text.split(/[\s,]+/).filter((entry) => entry !== '')
}
