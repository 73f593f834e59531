/** One's own key pair, and the means to check what others have signed. Keys and signatures are base64url. */
export interface Signer {
  readonly publicKey: string;
  sign(text: string): string;
  /** Never throws, whatever it is given. */
  verify(publicKey: string, text: string, signature: string): boolean;
}
