// Node's modules, loaded on first use. An `import` would load them with the package, together with everything that
// their exports load lazily: for node:util, that includes worker threads, and for node:http, all of `fetch`.
export const nodeCrypto = (): typeof import('node:crypto') => process.getBuiltinModule('node:crypto')
export const nodeHttp = (): typeof import('node:http') => process.getBuiltinModule('node:http')
export const nodeNet = (): typeof import('node:net') => process.getBuiltinModule('node:net')
export const nodeTls = (): typeof import('node:tls') => process.getBuiltinModule('node:tls')
export const nodeUtil = (): typeof import('node:util') => process.getBuiltinModule('node:util')
export const nodeZlib = (): typeof import('node:zlib') => process.getBuiltinModule('node:zlib')
