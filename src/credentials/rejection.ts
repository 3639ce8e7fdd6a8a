/** How a member tells a client why it rejects the client's certificate. */

/** The ALPN protocol with which a client asks for the reason. */
export const diagnosisProtocol = 'leasehold-diagnosis';
/** Starts the line with that reason. */
export const rejectionPrefix = 'leasehold: client certificate rejected: ';

/** Whether a verification error code of OpenSSL means that no trusted CA issued the certificate. */
export function isUntrusted(code: string): boolean {
  return /^UNABLE_TO_(GET_ISSUER|VERIFY_LEAF)|SELF_SIGNED|^CERT_(SIGNATURE_FAILURE|UNTRUSTED)$/.test(code);
}
