// Generated from the schemas by `npm run codecs`. Do not edit.
export const PATTERN_0 = /^[A-Za-z0-9_-]{22}$/
export const PATTERN_1 = /^[^\p{Cc}\p{Cs}]+$/u
