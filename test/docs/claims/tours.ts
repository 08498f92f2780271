// The pages whose samples build on each other, or are tests themselves.
import type { Claims } from '../samples/claims.ts'

function runBy(test: string, names: readonly string[]): Claims[string] {
  return Object.fromEntries(names.map((name) => [name, { runBy: test }]))
}

export const CLAIMS: Claims = {
  'docs/start/getting-started.md': runBy('test/docs/programs/getting-started.slow.test.ts', [
    'Write a program',
    'Run jobs from a queue',
  ]),
  'docs/guides/runtimes.md': runBy('scripts/web-runtimes.mjs', ['Cloudflare Workers']),
  'docs/operations/security.md': runBy('test/docs/security.slow.test.ts', [
    'Try a secure cluster in ten minutes',
  ]),
  'docs/guides/testing.md': runBy('test/testing/guide.slow.test.ts', [
    'Test your application',
    'Test a queue',
    'Test a delayed job',
    'Test a consumer and its dead letters',
    'Kill a broker',
  ]),
  'docs/guides/simulation.md': runBy('test/testing/guide.slow.test.ts', ['A bug that a seed finds']),
}
