// The page joins no group, has no session or causal order, drains no broker and manages no access. vite.config.ts puts this file
// in place of those parts of the client, which keeps the page below 150 KB.

function leftOut(): never {
  throw new Error('The console is built without this part of the client; see console/vite.config.ts.')
}

/** Every client constructs these parts of its admin. */
class WithoutCalls {}

export function causalRunsOf(_environment: unknown, { causal }: { readonly causal: boolean }): null {
  return causal ? leftOut() : null
}

export {
  leftOut as drainPlan,
  leftOut as GroupConsumer,
  leftOut as resolveGroupOptions,
  leftOut as Session,
  WithoutCalls as AclAdmin,
  WithoutCalls as QuotaAdmin,
  WithoutCalls as TokenAdmin,
  WithoutCalls as UserAdmin,
}
