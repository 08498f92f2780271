import { requireOptional } from './node-modules.ts'

/** Where a real node finds S3 credentials that its settings do not name. Test clusters get neither source. */
export function awsEnvironment(): {
  readonly variables: Readonly<Record<string, string | undefined>>
  readonly loadChain: () => Promise<unknown>
} {
  return {
    variables: process.env,
    loadChain: async () => requireOptional('@aws-sdk/credential-provider-node'),
  }
}
