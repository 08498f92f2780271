// A data directory inside a project must not offer its records and secrets for a commit.
export const GIT_IGNORE_NAME = '.gitignore'
export const GIT_IGNORE_TEXT = '# Created by Vltava. This directory holds records and secrets.\n*\n'
