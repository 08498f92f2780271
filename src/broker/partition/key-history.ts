import type { KeyIndex } from '../../storage/keys/key-index.ts'

export type { KeyHistoryPage, KeyHistoryQuery } from '../../storage/keys/key-index.ts'
export type KeyHistory = Pick<KeyIndex, 'history'>
