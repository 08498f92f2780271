// UTF-8 cannot hold a lone surrogate, which `slice` leaves when it cuts an emoji in half. Encoders replace it silently with U+FFFD.

export const LONE_SURROGATE = 'UTF-8 cannot hold a lone surrogate; call toWellFormed()'

/** Whether the text has no lone surrogate. The native method takes constant time for Latin-1 text, but browsers before 2023 lack it. */
export function isWellFormed(text: string): boolean {
  return (text as { isWellFormed?(): boolean }).isWellFormed?.() ?? !/\p{Surrogate}/u.test(text)
}

export function toWellFormed(text: string): string {
  return text.replace(/\p{Surrogate}/gu, '\ufffd')
}
