import { createPublicKey, randomBytes, sign, X509Certificate } from 'node:crypto';
import { isIP } from 'node:net';
import { AsnConvert, OctetString } from '@peculiar/asn1-schema';
import * as x509 from '@peculiar/asn1-x509';
import { computeDigest } from '../model/security/key-fingerprint.ts';

const ECDSA_WITH_SHA256 = '1.2.840.10045.4.3.2';
const COMMON_NAME = '2.5.4.3';
const RANDOM_SERIAL_BYTES = 15;

const toDer = (value: unknown): Buffer => Buffer.from(AsnConvert.serialize(value));

function toGeneralName(name: string): x509.GeneralName {
  if (isIP(name)) return new x509.GeneralName({ iPAddress: name });
  return new x509.GeneralName({ dNSName: name });
}

const extension = (extnID: string, value: unknown): x509.Extension =>
  new x509.Extension({ extnID, extnValue: new OctetString(AsnConvert.serialize(value)) });

/**
 * Creates a PEM certificate (RFC 5280) for these host names and addresses. It is not a CA certificate, so
 * trusting it gives a client no reason to trust any other server.
 */
export function createSelfSignedCertificate(
  keyPem: string,
  names: readonly string[],
  notBefore: Date,
  notAfter: Date,
): string {
  const publicKey = createPublicKey(keyPem).export({ type: 'spki', format: 'der' });
  // Clients look up certificates by subject, so each peer needs a unique subject.
  const value = new x509.AttributeValue({ utf8String: `Rumeur ${computeDigest(publicKey)}` });
  const commonName = new x509.AttributeTypeAndValue({ type: COMMON_NAME, value });
  const subject = new x509.Name([new x509.RelativeDistinguishedName([commonName])]);
  const alternatives = names.map(toGeneralName);
  const signatureAlgorithm = new x509.AlgorithmIdentifier({ algorithm: ECDSA_WITH_SHA256 });
  const tbsCertificate = new x509.TBSCertificate({
    version: x509.Version.v3,
    // The leading 1 keeps the number positive, as RFC 5280 requires.
    serialNumber: Uint8Array.of(1, ...randomBytes(RANDOM_SERIAL_BYTES)).buffer,
    signature: signatureAlgorithm,
    issuer: subject,
    subject,
    validity: new x509.Validity({ notBefore, notAfter }),
    subjectPublicKeyInfo: AsnConvert.parse(publicKey, x509.SubjectPublicKeyInfo),
    extensions: new x509.Extensions([
      extension(x509.id_ce_basicConstraints, new x509.BasicConstraints({ cA: false })),
      extension(x509.id_ce_extKeyUsage, new x509.ExtendedKeyUsage([x509.id_kp_serverAuth])),
      extension(x509.id_ce_subjectAltName, new x509.SubjectAlternativeName(alternatives)),
    ]),
  });
  const signature = sign('sha256', toDer(tbsCertificate), keyPem);
  const signatureValue = Uint8Array.from(signature).buffer;
  const certificate = new x509.Certificate({ tbsCertificate, signatureAlgorithm, signatureValue });
  return new X509Certificate(toDer(certificate)).toString();
}
