export function withoutApiDocs(source: string): string
export function stripApiDocs(directory: string): void
