/** Where peers meet; clients have Socket.IO's default path and parser. */
export const PEERS_PATH = '/rumeur/';
/** What a member of a closed cluster asks for there, in `Upgrade`. */
export const TO_TLS = 'TLS/1.3';
