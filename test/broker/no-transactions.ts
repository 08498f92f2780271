import type { TransactionVerification } from '../../src/broker/partition/verification-guards.ts'

export const NO_TRANSACTIONS: TransactionVerification = {
  verify: () => Promise.reject(new Error('This test has no transaction coordinator.')),
}
