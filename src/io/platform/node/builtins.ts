// Node's modules for the client, loaded on first use. An `import` would load them with the package, together with everything that
// their exports load lazily: for node:util, that includes worker threads.
export const nodeCrypto = (): typeof import('node:crypto') => process.getBuiltinModule('node:crypto')
export const nodeNet = (): typeof import('node:net') => process.getBuiltinModule('node:net')
export const nodeTls = (): typeof import('node:tls') => process.getBuiltinModule('node:tls')
export const nodeUtil = (): typeof import('node:util') => process.getBuiltinModule('node:util')
export const nodeZlib = (): typeof import('node:zlib') => process.getBuiltinModule('node:zlib')
