/** Only the owner of the process may read what Rumeur writes. Windows ignores these modes. */
export const PRIVATE_FILE_MODE = 0o600;
export const PRIVATE_FOLDER_MODE = 0o700;
