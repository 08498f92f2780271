import { AsyncScope } from '../../../base/async/async-scope.ts'

/** An AsyncScope reports which running tasks the calling code is a part of. Node's AsyncLocalStorage tracks that across `await`. */
export function createNodeAsyncScope<Value>(): AsyncScope<Value> {
  const { AsyncLocalStorage } = process.getBuiltinModule('node:async_hooks')
  return new AsyncScope(new AsyncLocalStorage<readonly symbol[]>())
}
