// NEON kernels. kernel.go defines the order of the additions.
// R0, R1 and R3 point into the vectors, R2 counts the remaining bytes, and V0 to V7 hold the sums.

#include "textflag.h"

// The Go assembler lacks these instructions. Each computes Vd.4S from Vn.4S and Vm.4S.
#define FADD4(d, n, m) WORD $(0x4e20d400 | (m)<<16 | (n)<<5 | (d))
#define FSUB4(d, n, m) WORD $(0x4ea0d400 | (m)<<16 | (n)<<5 | (d))
#define FMUL4(d, n, m) WORD $(0x6e20dc00 | (m)<<16 | (n)<<5 | (d))
#define FADDP4(d, n, m) WORD $(0x6e20d400 | (m)<<16 | (n)<<5 | (d))

// These macros add the terms of V(8+i) and V(16+i) to V(i).
#define DOT(i) FMUL4(8+i, 8+i, 16+i); FADD4(i, i, 8+i)
#define L2(i) FSUB4(8+i, 8+i, 16+i); FMUL4(8+i, 8+i, 8+i); FADD4(i, i, 8+i)

// SUM leaves the sum in F0 as a float64.
#define SUM(TERM) \
	VMOVI $0, V0.B16; VMOVI $0, V1.B16; VMOVI $0, V2.B16; VMOVI $0, V3.B16; \
	VMOVI $0, V4.B16; VMOVI $0, V5.B16; VMOVI $0, V6.B16; VMOVI $0, V7.B16; \
loop: \
	VLD1.P 64(R0), [V8.S4, V9.S4, V10.S4, V11.S4]; \
	VLD1.P 64(R1), [V16.S4, V17.S4, V18.S4, V19.S4]; \
	VLD1.P 64(R0), [V12.S4, V13.S4, V14.S4, V15.S4]; \
	VLD1.P 64(R1), [V20.S4, V21.S4, V22.S4, V23.S4]; \
	TERM(0); TERM(1); TERM(2); TERM(3); TERM(4); TERM(5); TERM(6); TERM(7); \
	PRFM (R3), PLDL2KEEP; \
	PRFM 64(R3), PLDL2KEEP; \
	ADD $128, R3; \
	SUBS $128, R2; \
	BGT loop; \
	FADD4(0, 0, 4); FADD4(1, 1, 5); FADD4(2, 2, 6); FADD4(3, 3, 7); \
	FADD4(0, 0, 2); FADD4(1, 1, 3); \
	FADD4(0, 0, 1); \
	FADDP4(0, 0, 0); \
	FADDP4(0, 0, 0); \
	FCVTSD F0, F0

TEXT ·dotFloat32NEON(SB), NOSPLIT, $0-64
	MOVD a_base+0(FP), R0
	MOVD a_len+8(FP), R2
	MOVD b_base+24(FP), R1
	MOVD next+48(FP), R3
	SUM(DOT)
	FMOVD F0, ret+56(FP)
	RET

TEXT ·l2Float32NEON(SB), NOSPLIT, $0-64
	MOVD a_base+0(FP), R0
	MOVD a_len+8(FP), R2
	MOVD b_base+24(FP), R1
	MOVD next+48(FP), R3
	SUM(L2)
	FMOVD F0, ret+56(FP)
	RET

TEXT ·prefetch(SB), NOSPLIT, $0-8
	MOVD p+0(FP), R0
	PRFM (R0), PLDL1KEEP
	PRFM 64(R0), PLDL1KEEP
	RET
