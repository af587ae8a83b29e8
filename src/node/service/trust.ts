import tls from "node:tls";

/**
 * Trusts the authorities in `certificates` and no others, for all connections of this thread from now on.
 * @param certificates - one or more certificates in PEM format.
 * @throws if a certificate cannot be parsed.
 */
export function trustOnly(certificates: string): void {
  const each = certificates.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g);
  if (each === null) throw new Error("it contains no certificate in PEM format");
  tls.setDefaultCACertificates(each);
}
