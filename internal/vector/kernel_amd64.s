// AVX2 kernels. kernel.go defines the order of the additions.
// SI, DI and DX point into the vectors, CX counts the remaining bytes, and Y0 to Y3 hold the sums.

#include "textflag.h"

// These macros load eight elements as float32 values.
#define FLOAT32(src, dst) VMOVUPS src, dst
#define FLOAT16(src, dst) VCVTPH2PS src, dst
#define BFLOAT16(src, dst) VPMOVZXWD src, dst; VPSLLD $16, dst, dst

// These macros compute the terms of Y4 and Y5 into Y4.
#define FLOAT_DOT VMULPS Y5, Y4, Y4
#define FLOAT_L2 VSUBPS Y5, Y4, Y4; VMULPS Y4, Y4, Y4
#define INTEGER_DOT VPMADDWD Y5, Y4, Y4
#define INTEGER_L2 VPSUBW Y5, Y4, Y4; VPMADDWD Y4, Y4, Y4

// SUM_FLOATS leaves the sum in X0 as a float64. size is the size of an element in bytes.
#define SUM_FLOATS(LOAD, TERM, size) \
	VXORPS Y0, Y0, Y0; \
	VXORPS Y1, Y1, Y1; \
	VXORPS Y2, Y2, Y2; \
	VXORPS Y3, Y3, Y3; \
loop: \
	LOAD((0*size)(SI), Y4); LOAD((0*size)(DI), Y5); TERM; VADDPS Y4, Y0, Y0; \
	LOAD((8*size)(SI), Y4); LOAD((8*size)(DI), Y5); TERM; VADDPS Y4, Y1, Y1; \
	LOAD((16*size)(SI), Y4); LOAD((16*size)(DI), Y5); TERM; VADDPS Y4, Y2, Y2; \
	LOAD((24*size)(SI), Y4); LOAD((24*size)(DI), Y5); TERM; VADDPS Y4, Y3, Y3; \
	PREFETCHT0 (DX); \
	PREFETCHT0 (16*size)(DX); \
	ADDQ $(32*size), DX; \
	ADDQ $(32*size), SI; \
	ADDQ $(32*size), DI; \
	SUBQ $(32*size), CX; \
	JGT loop; \
	VADDPS Y2, Y0, Y0; \
	VADDPS Y3, Y1, Y1; \
	VADDPS Y1, Y0, Y0; \
	VEXTRACTF128 $1, Y0, X1; \
	VADDPS X1, X0, X0; \
	VHADDPS X0, X0, X0; \
	VHADDPS X0, X0, X0; \
	VCVTSS2SD X0, X0, X0; \
	VZEROUPPER

// SUM_INTEGERS leaves the sum in X0 as a float64. WIDEN loads 16 bytes as 16-bit integers.
#define SUM_INTEGERS(WIDEN, TERM) \
	VPXOR Y0, Y0, Y0; \
loop: \
	WIDEN (SI), Y4; WIDEN (DI), Y5; TERM; VPADDD Y4, Y0, Y0; \
	WIDEN 16(SI), Y4; WIDEN 16(DI), Y5; TERM; VPADDD Y4, Y0, Y0; \
	PREFETCHT0 (DX); \
	ADDQ $32, DX; \
	ADDQ $32, SI; \
	ADDQ $32, DI; \
	SUBQ $32, CX; \
	JGT loop; \
	VEXTRACTI128 $1, Y0, X1; \
	VPADDD X1, X0, X0; \
	VPHADDD X0, X0, X0; \
	VPHADDD X0, X0, X0; \
	VCVTDQ2PD X0, X0; \
	VZEROUPPER

TEXT ·dotFloat32AVX2(SB), NOSPLIT, $0-64
	MOVQ a_base+0(FP), SI
	MOVQ a_len+8(FP), CX
	MOVQ b_base+24(FP), DI
	MOVQ next+48(FP), DX
	SUM_FLOATS(FLOAT32, FLOAT_DOT, 4)
	MOVSD X0, ret+56(FP)
	RET

TEXT ·l2Float32AVX2(SB), NOSPLIT, $0-64
	MOVQ a_base+0(FP), SI
	MOVQ a_len+8(FP), CX
	MOVQ b_base+24(FP), DI
	MOVQ next+48(FP), DX
	SUM_FLOATS(FLOAT32, FLOAT_L2, 4)
	MOVSD X0, ret+56(FP)
	RET

TEXT ·dotFloat16AVX2(SB), NOSPLIT, $0-64
	MOVQ a_base+0(FP), SI
	MOVQ a_len+8(FP), CX
	MOVQ b_base+24(FP), DI
	MOVQ next+48(FP), DX
	SUM_FLOATS(FLOAT16, FLOAT_DOT, 2)
	MOVSD X0, ret+56(FP)
	RET

TEXT ·l2Float16AVX2(SB), NOSPLIT, $0-64
	MOVQ a_base+0(FP), SI
	MOVQ a_len+8(FP), CX
	MOVQ b_base+24(FP), DI
	MOVQ next+48(FP), DX
	SUM_FLOATS(FLOAT16, FLOAT_L2, 2)
	MOVSD X0, ret+56(FP)
	RET

TEXT ·dotBFloat16AVX2(SB), NOSPLIT, $0-64
	MOVQ a_base+0(FP), SI
	MOVQ a_len+8(FP), CX
	MOVQ b_base+24(FP), DI
	MOVQ next+48(FP), DX
	SUM_FLOATS(BFLOAT16, FLOAT_DOT, 2)
	MOVSD X0, ret+56(FP)
	RET

TEXT ·l2BFloat16AVX2(SB), NOSPLIT, $0-64
	MOVQ a_base+0(FP), SI
	MOVQ a_len+8(FP), CX
	MOVQ b_base+24(FP), DI
	MOVQ next+48(FP), DX
	SUM_FLOATS(BFLOAT16, FLOAT_L2, 2)
	MOVSD X0, ret+56(FP)
	RET

TEXT ·dotInt8AVX2(SB), NOSPLIT, $0-64
	MOVQ a_base+0(FP), SI
	MOVQ a_len+8(FP), CX
	MOVQ b_base+24(FP), DI
	MOVQ next+48(FP), DX
	SUM_INTEGERS(VPMOVSXBW, INTEGER_DOT)
	MOVSD X0, ret+56(FP)
	RET

TEXT ·l2Int8AVX2(SB), NOSPLIT, $0-64
	MOVQ a_base+0(FP), SI
	MOVQ a_len+8(FP), CX
	MOVQ b_base+24(FP), DI
	MOVQ next+48(FP), DX
	SUM_INTEGERS(VPMOVSXBW, INTEGER_L2)
	MOVSD X0, ret+56(FP)
	RET

TEXT ·dotUint8AVX2(SB), NOSPLIT, $0-64
	MOVQ a_base+0(FP), SI
	MOVQ a_len+8(FP), CX
	MOVQ b_base+24(FP), DI
	MOVQ next+48(FP), DX
	SUM_INTEGERS(VPMOVZXBW, INTEGER_DOT)
	MOVSD X0, ret+56(FP)
	RET

TEXT ·l2Uint8AVX2(SB), NOSPLIT, $0-64
	MOVQ a_base+0(FP), SI
	MOVQ a_len+8(FP), CX
	MOVQ b_base+24(FP), DI
	MOVQ next+48(FP), DX
	SUM_INTEGERS(VPMOVZXBW, INTEGER_L2)
	MOVSD X0, ret+56(FP)
	RET

TEXT ·prefetch(SB), NOSPLIT, $0-8
	MOVQ p+0(FP), AX
	PREFETCHT0 (AX)
	PREFETCHT0 64(AX)
	RET
