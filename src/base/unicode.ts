// UTF-8 cannot hold a lone surrogate, which `slice` leaves when it cuts an emoji in half. Encoders replace it silently with U+FFFD.

export const LONE_SURROGATE = 'UTF-8 cannot hold a lone surrogate; call toWellFormed()'

/** Browsers from before 2023 lack the method, which takes constant time for Latin-1 text. */
export function isWellFormed(text: string): boolean {
  return (text as { isWellFormed?(): boolean }).isWellFormed?.() ?? !/\p{Surrogate}/u.test(text)
}

export function toWellFormed(text: string): string {
  return text.replace(/\p{Surrogate}/gu, '\ufffd')
}
