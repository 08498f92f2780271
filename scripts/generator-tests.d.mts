export const GENERATOR_TESTS: readonly string[]
