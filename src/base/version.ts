// Generated from package.json by scripts/write-version.mjs, which the build runs. Change the version there.
export const VERSION: string = '0.7.0'
