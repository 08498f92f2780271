// Validates names in users, ACLs and quotas. Operators must be able to read them in a table and to retype them.

const INVALID_CHARACTERS = /[\p{Cc}\p{Cs}\p{Zl}\p{Zp}\p{Bidi_Control}]|^\s|\s$/u

export function nameValidationError(subject: string, name: string, charactersMax: number): string | null {
  if (name.length === 0 || name.length > charactersMax) {
    return `${subject} has 1 to ${charactersMax} characters, got ${name.length}.`
  }
  return INVALID_CHARACTERS.test(name)
    ? `${subject} has no control characters, and no space at either end.`
    : null
}
