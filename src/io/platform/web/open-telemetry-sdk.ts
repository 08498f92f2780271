/** Where every copy of `@opentelemetry/api`, of any version 1.x, finds the SDK that the application has registered. */
const API_REGISTRY = Symbol.for('opentelemetry.js.api.1')

/** Whether the application has set up tracing. It loads no package, so applications without tracing pay nothing. */
export function isTracingSdkRegistered(): boolean {
  return (globalThis as { [API_REGISTRY]?: { readonly trace?: unknown } })[API_REGISTRY]?.trace !== undefined
}
